// SHA-256 digests, the comparison of secrets, and Base64. All of them use OpenSSL.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/bytes.h"

namespace jetway::envelope {

using Sha256 = std::array<std::uint8_t, 32>;
Sha256 sha256(base::ByteView bytes);

// The first 8 bytes of the SHA-256, as a big-endian number.
std::uint64_t first_of_sha256(base::ByteView bytes);

// The whole SHA-256, as 64 hexadecimal digits in lower case.
std::string sha256_hex(base::ByteView bytes);
bool is_sha256_hex(std::string_view text);

// Compares a secret with the text that a peer sent. The time that this takes doesn't tell the peer
// where the two differ, or how long the secret is.
bool same_secret(std::string_view secret, std::string_view given);

std::string base64(base::ByteView bytes);
// Returns nothing if the text isn't Base64.
std::optional<base::Bytes> from_base64(std::string_view text);

}  // namespace jetway::envelope
