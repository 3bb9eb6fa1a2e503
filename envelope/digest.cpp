// This uses OpenSSL's older interface to SHA-256. The newer one loads its providers, which cost an
// idle router megabytes of memory, and looks the algorithm up for every digest.
#define OPENSSL_API_COMPAT 0x10100000L

#include "envelope/digest.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/sha.h>

#include <array>

#include "base/hex.h"

namespace jetway::envelope {

Sha256 sha256(base::ByteView bytes) {
    Sha256 hash;
    SHA256_CTX context;
    SHA256_Init(&context);
    SHA256_Update(&context, bytes.data(), bytes.size());
    SHA256_Final(hash.data(), &context);
    return hash;
}

std::uint64_t first_of_sha256(base::ByteView bytes) {
    return base::read_be<std::uint64_t>(sha256(bytes).data());
}

std::string sha256_hex(base::ByteView bytes) {
    return base::to_hex(sha256(bytes));
}

bool is_sha256_hex(std::string_view text) {
    return text.size() == std::size_t{2} * SHA256_DIGEST_LENGTH &&
           text.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

// Compares the hashes, since they always have the same length.
bool same_secret(std::string_view secret, std::string_view given) {
    const Sha256 ours = sha256(base::as_bytes(secret));
    const Sha256 theirs = sha256(base::as_bytes(given));
    return CRYPTO_memcmp(ours.data(), theirs.data(), ours.size()) == 0;
}

std::string base64(base::ByteView bytes) {
    std::string text(4 * ((bytes.size() + 2) / 3) + 1, '\0');  // OpenSSL adds a NUL
    const int size = EVP_EncodeBlock(reinterpret_cast<unsigned char*>(text.data()), bytes.data(),
                                     static_cast<int>(bytes.size()));
    text.resize(static_cast<std::size_t>(size));
    return text;
}

std::optional<base::Bytes> from_base64(std::string_view text) {
    constexpr std::size_t group = 4;  // characters for 3 bytes
    base::Bytes bytes(text.size() / group * 3);
    const int size =
        text.size() % group != 0
            ? -1
            : EVP_DecodeBlock(bytes.data(), reinterpret_cast<const unsigned char*>(text.data()),
                              static_cast<int>(text.size()));
    if (size < 0) {
        return std::nullopt;
    }
    const std::size_t padding = text.ends_with("==") ? 2 : text.ends_with('=') ? 1 : 0;
    bytes.resize(bytes.size() - padding);
    return bytes;
}

}  // namespace jetway::envelope
