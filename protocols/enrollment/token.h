// Token: what `jetway invite` prints, and `jetway join` takes (docs/protocol.md, "ENROLL").
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/address.h"
#include "base/bytes.h"
#include "base/result.h"

namespace jetway::enrollment {

struct Token {
    static constexpr std::size_t addresses_max = 8;

    std::vector<base::Address> addresses{};  // with TLS; the issuer is at one of them
    std::string issuer{};                    // its machine
    std::string ca_hash{};                   // SHA-256 of `ca.pem`, in hexadecimal
    base::Bytes secret{};

    // True if `ca` is the text of the token's CA, even if an editor has saved it since.
    bool is_for_ca(std::string_view ca) const;

    friend bool operator==(const Token&, const Token&) = default;
};

// One word that needs no quotes in a shell.
std::string token_text(const Token& token);
// It ignores white space in the token, and any text around it. Errors have the code `usage`.
base::Result<Token> parse_token(std::string_view saved);
// For messages that repeat what was typed.
std::string without_tokens(std::string_view text);

}  // namespace jetway::enrollment
