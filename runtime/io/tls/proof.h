// A proof says that the machine of a certificate has signed a message. It is the length of the
// signature in two bytes, the signature, and the certificate with its intermediates as PEM.
#pragma once

#include <optional>

#include "runtime/io/tls/tls_context.h"

namespace jetway::io {

// Signs with the context's own key. The result is empty if that fails.
base::Bytes make_proof(const TlsContext& tls, base::ByteView message);

// The certificate of the proof, if its key has signed the message, and if it leads to a CA that the
// context trusts. It may have expired, since a signed message can outlast it.
std::optional<Certificate> check_proof(const TlsContext& tls, base::ByteView message,
                                       base::ByteView proof);

}  // namespace jetway::io
