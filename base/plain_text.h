// Small text files as editors and shells save them: tokens, certificates and the like.
#pragma once

#include <string>
#include <string_view>

namespace jetway::base {

// The text without what an editor doesn't show: byte order marks, CR, blanks at the ends of lines,
// and empty lines at the start and the end. Every line ends with LF. Text that was saved as UTF-16,
// as `>` does in PowerShell, is converted.
std::string plain_text(std::string_view bytes);

// The same without blanks at the start of a line, and without the last LF.
std::string trimmed_text(std::string_view bytes);

}  // namespace jetway::base
