// Reads certificates and keys in the encodings that CAs hand out. Only for io/.
//
// Errors have the code `certificate`. Their detail continues a sentence that begins with the name
// of the file.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "runtime/io/tls/openssl.h"

namespace jetway::io {

// At least one certificate, from PEM or DER, bare or in PKCS #7. A damaged one is an error.
base::Result<std::vector<OwnedX509>> parse_certificates(const std::string& bytes);

// A private key in PEM or DER that isn't encrypted.
base::Result<OwnedKey> parse_private_key(const std::string& bytes);

// Removes the certificate of `key` from the list and returns it; null if there is none.
OwnedX509 take_certificate_of(const EVP_PKEY& key, std::vector<OwnedX509>& certificates);

}  // namespace jetway::io
