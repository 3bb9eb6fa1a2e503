// Turns the errors of TLS into messages that say what to do, with the names and dates of the
// certificate. Only for io/.
//
// Codes: `certificate` if we refused the peer's certificate or the peer refused ours; `tls` for all
// other errors.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/result.h"
#include "runtime/io/tls/certificate.h"

namespace jetway::io {

// Why we refused the peer's certificate, or that of a CA above it.
struct RefusedCertificate {
    int error = 0;  // X509_V_ERR_…
    int depth = 0;  // 0 for the peer's own
    Certificate certificate;
};

// For a router whose certificate comes from the secret at `place`. Returns nothing unless the peer
// has another secret, or none.
std::optional<base::Error> other_secret(const RefusedCertificate* refused, unsigned long error,
                                        const std::string& place);

// `expected` is the name that the certificate should have.
base::Error refused_by_us(const RefusedCertificate& refused, const std::string& expected);

// `error` is from ERR_peek_error, `own` the certificate that we showed, and `now` in seconds since
// 1970.
base::Error tls_failure(unsigned long error, const std::optional<Certificate>& own,
                        std::int64_t now);

}  // namespace jetway::io
