// The errors of 9P. Within Jetway an error is base::Error{code, detail}, with a code such as
// ENOENT. 9P2000.L sends it as a number, 9P2000 as words: the detail if there is one, else the
// usual words for the code. The Linux kernel turns the usual words back into a number, and shows
// all others as "Unknown error 526".
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"

namespace jetway::ninep {

// The number for 9P2000.L. An unknown code becomes EIO.
std::uint32_t number_of(std::string_view code);
// The words for 9P2000.
std::string words_of(const base::Error& error);

// Turns what a server said into an Error. Unknown numbers and words become EIO. The words are kept
// as the detail, cut to 255 bytes, unless they are the usual ones for the code.
base::Error from_number(std::uint32_t number);
base::Error from_words(std::string_view words);

inline base::Error error(std::string code, std::string detail = {}) {
    return {std::move(code), std::move(detail)};
}

}  // namespace jetway::ninep
