// Owners for the objects of OpenSSL. Only for io/.
#pragma once

#include <openssl/bio.h>
#include <openssl/evp.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include <memory>
#include <optional>
#include <string>

#include "base/bytes.h"

namespace jetway::io {

template <auto free_it>
struct FreeWith {
    template <typename T>
    void operator()(T* object) const {
        free_it(object);
    }
};

using OwnedBio = std::unique_ptr<BIO, FreeWith<BIO_free_all>>;
using OwnedKey = std::unique_ptr<EVP_PKEY, FreeWith<EVP_PKEY_free>>;
using OwnedX509 = std::unique_ptr<X509, FreeWith<X509_free>>;
using OwnedDigest = std::unique_ptr<EVP_MD_CTX, FreeWith<EVP_MD_CTX_free>>;
using OwnedRequest = std::unique_ptr<X509_REQ, FreeWith<X509_REQ_free>>;
using OwnedNames = std::unique_ptr<GENERAL_NAMES, FreeWith<GENERAL_NAMES_free>>;

// A BIO that reads from `text`, which must outlive it.
OwnedBio bio_of(const std::string& text);

// See Certificate::key.
std::string key_hash(const X509_PUBKEY* key);

// Both use the default digest of that kind of key. `key` of the second one may be null.
std::optional<base::Bytes> sign_message(EVP_PKEY& key, base::ByteView message);
bool has_signed_message(EVP_PKEY* key, base::ByteView message, base::ByteView signature);

// A password callback for OpenSSL that gives none. So an encrypted key is an error, instead of a
// question on the terminal.
int no_password(char* into, int size, int writing, void* context);

}  // namespace jetway::io
