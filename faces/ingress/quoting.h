// Makes any text stand for itself in what HAProxy reads.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"

namespace jetway::ingress {

enum class Syntax : std::uint8_t {
    word,      // of the configuration, or a part of one
    format,    // a word that HAProxy reads as a log format
    argument,  // between the parentheses of a sample fetch
    command,   // a word at HAProxy's admin socket; it can't have a line break
};

// `text` has no NUL.
std::string quote(std::string_view text, Syntax syntax = Syntax::word);

// HAProxy reads `,` and `$` in the address of a socket in its own way, also inside quotes.
base::Result<void> check_socket_folder(std::string_view folder);

}  // namespace jetway::ingress
