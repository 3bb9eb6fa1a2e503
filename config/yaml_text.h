// The characters of a YAML file, below its syntax: line ends, tabs, and look-alikes such as the
// no-break space, which come with text that was copied from a web page. An editor doesn't show
// them, so the messages name them.
#pragma once

#include <string>
#include <string_view>

#include "config/problem.h"

namespace jetway::config {

// The text without a byte order mark, and with LF for each CR and CR LF.
std::string normalize_text(std::string_view text);

// yaml-cpp refuses an escape such as `\ud83d\ude00`. So each pair passes it in a mask of the same
// length. Returns false if the text is unchanged.
bool mask_surrogate_pairs(std::string& text);
// A pair becomes its character if it stood in double quotes, and is restored otherwise.
std::string unmask_surrogate_pairs(std::string_view scalar);

// Adds the parser's error to `problems`, or its probable cause instead. `text` is normalized.
void report_syntax_error(std::string_view text, Place at, const std::string& error,
                         Problems& problems);

// Names the look-alikes outside of comments. Call it after the values were read. In a file with
// problems they are problems, too. In a valid file they may be meant, and are warnings.
void report_lookalikes(std::string_view text, Problems& problems);

}  // namespace jetway::config
