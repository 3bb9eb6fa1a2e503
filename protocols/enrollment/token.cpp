#include "protocols/enrollment/token.h"

#include <algorithm>
#include <charconv>

#include "base/hex.h"
#include "base/plain_text.h"
#include "envelope/address.h"
#include "envelope/cursor.h"
#include "envelope/digest.h"
#include "envelope/packer.h"

namespace jetway::enrollment {

namespace {

constexpr std::string_view token_prefix = "jetway1-";
constexpr std::size_t checksum_bytes = 2;

base::Bytes from_hex(std::string_view text) {
    base::Bytes bytes(text.size() / 2);
    for (std::size_t i = 0; i < bytes.size(); ++i) {
        std::from_chars(&text[2 * i], &text[2 * i] + 2, bytes[i], 16);
    }
    return bytes;
}

std::uint16_t checksum_of(base::ByteView bytes) {
    return static_cast<std::uint16_t>(envelope::first_of_sha256(bytes));
}

bool read_token(base::ByteView bytes, Token& token) {
    envelope::Cursor cursor(bytes);
    std::uint32_t count = 0;
    if (!cursor.read_array(count) || count == 0 || count > Token::addresses_max) {
        return false;
    }
    for (std::uint32_t i = 0; i < count; ++i) {
        std::string_view text;
        if (!cursor.read_text(text)) {
            return false;
        }
        const base::Result<base::Address> address = base::parse_address(text);
        if (!address || !address->is_encrypted()) {
            return false;
        }
        token.addresses.push_back(*address);
    }
    std::string_view issuer;
    base::ByteView ca_hash;
    base::ByteView secret;
    if (!cursor.read_text(issuer) || !cursor.read_binary(ca_hash) || !cursor.read_binary(secret)) {
        return false;
    }
    token.issuer = issuer;
    token.ca_hash = base::to_hex(ca_hash);
    token.secret.assign(secret.begin(), secret.end());
    return cursor.at_end() && envelope::valid_name(issuer) &&
           envelope::is_sha256_hex(token.ca_hash);
}

}  // namespace

bool Token::is_for_ca(std::string_view ca) const {
    return envelope::sha256_hex(base::as_bytes(ca)) == ca_hash ||
           envelope::sha256_hex(base::as_bytes(base::plain_text(ca))) == ca_hash;
}

std::string token_text(const Token& token) {
    base::Bytes bytes;
    envelope::Packer packer(bytes);
    packer.array(token.addresses.size());
    for (const base::Address& address : token.addresses) {
        packer.text(address.text());
    }
    packer.text(token.issuer).binary(from_hex(token.ca_hash)).binary(token.secret);
    const std::uint16_t checksum = checksum_of(bytes);
    bytes.resize(bytes.size() + checksum_bytes);
    base::write_be(&bytes[bytes.size() - checksum_bytes], checksum);
    std::string text = envelope::base64(bytes);
    std::ranges::replace(text, '+', '-');
    std::ranges::replace(text, '/', '_');
    std::erase(text, '=');
    return std::string(token_prefix) + text;
}

base::Result<Token> parse_token(std::string_view saved) {
    const std::string text = base::plain_text(saved);
    const std::size_t start = text.find(token_prefix);
    if (start == std::string_view::npos) {
        return base::Error{"usage",
                           "that is not a token: expected the word from `jetway invite` "
                           "that begins with `jetway1-`"};
    }
    std::string encoded = text.substr(start + token_prefix.size());
    std::erase_if(encoded, [](char c) { return c == ' ' || (c >= '\t' && c <= '\r'); });
    std::ranges::replace(encoded, '-', '+');
    std::ranges::replace(encoded, '_', '/');
    encoded.append((4 - encoded.size() % 4) % 4, '=');
    const base::Bytes bytes = envelope::from_base64(encoded).value_or(base::Bytes());
    Token token;
    if (bytes.size() > checksum_bytes) {
        const base::ByteView content = base::ByteView(bytes).first(bytes.size() - checksum_bytes);
        if (checksum_of(content) == base::read_be<std::uint16_t>(&bytes[content.size()]) &&
            read_token(content, token)) {
            return token;
        }
    }
    return base::Error{"usage", "the token is cut short or has a typo: copy it again"};
}

}  // namespace jetway::enrollment
