#include "protocols/enrollment/token.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <optional>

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

bool read_token(envelope::Cursor& cursor, Token& token) {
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
    return envelope::valid_name(issuer) && envelope::is_sha256_hex(token.ca_hash);
}

bool is_token_character(char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '-' || c == '_' || c == '+' ||
           c == '/';
}

// Reads the token at the start of `text`, after its prefix. A token can be wrapped, so only its
// content tells which word is its last one.
std::optional<Token> decode_token(std::string_view text) {
    std::string encoded;
    std::vector<std::size_t> word_ends;
    for (const char c : text) {
        if (is_token_character(c)) {
            encoded += c == '-' ? '+' : c == '_' ? '/' : c;
        } else if (std::isspace(static_cast<unsigned char>(c)) != 0) {
            word_ends.push_back(encoded.size());
        } else {
            break;
        }
    }
    word_ends.push_back(encoded.size());
    encoded.append((4 - encoded.size() % 4) % 4, 'A');
    const base::Bytes bytes = envelope::from_base64(encoded).value_or(base::Bytes());
    envelope::Cursor cursor(bytes);
    Token token;
    if (!read_token(cursor, token)) {
        return std::nullopt;
    }
    const std::size_t size = bytes.size() - cursor.rest().size();
    const std::size_t characters = (4 * (size + checksum_bytes) + 2) / 3;
    const bool is_whole = std::ranges::binary_search(word_ends, characters) &&
                          checksum_of(base::ByteView(bytes).first(size)) ==
                              base::read_be<std::uint16_t>(&bytes[size]);
    return is_whole ? std::optional(token) : std::nullopt;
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
    std::size_t start = text.find(token_prefix);
    if (start == std::string_view::npos) {
        return base::Error{"usage",
                           "that is not a token: expected the word from `jetway invite` "
                           "that begins with `jetway1-`"};
    }
    std::optional<Token> first;
    while (start != std::string::npos) {
        const std::size_t begin = start + token_prefix.size();
        start = text.find(token_prefix, begin);
        const std::optional<Token> token =
            decode_token(std::string_view(text).substr(begin, start - begin));
        if (!token) {
            return base::Error{"usage", "the token is cut short or has a typo: copy it again"};
        }
        if (first && first != token) {
            return base::Error{"usage", "the text has two different tokens: remove one"};
        }
        first = token;
    }
    return *first;
}

std::string without_tokens(std::string_view text) {
    constexpr std::size_t secret_characters_min = 16;
    std::string shown;
    for (std::size_t at = text.find(token_prefix); at != std::string_view::npos;
         at = text.find(token_prefix)) {
        shown += text.substr(0, at + token_prefix.size());
        text.remove_prefix(at + token_prefix.size());
        const auto size = static_cast<std::size_t>(
            std::ranges::find_if_not(text, is_token_character) - text.begin());
        if (size >= secret_characters_min) {
            shown += "…";
            text.remove_prefix(size);
        }
    }
    return shown.append(text);
}

}  // namespace jetway::enrollment
