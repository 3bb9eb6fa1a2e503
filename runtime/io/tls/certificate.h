// Certificate: the names in an X.509 certificate, and when it is valid.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"

struct x509_st;
struct x509_store_ctx_st;

namespace jetway::io {

// Among a certificate's alternative names, this URI says that only the first DNS name is a machine's.
inline constexpr const char* single_machine_uri = "jetway:single-machine";

// This critical extension marks a confined member, so a program that doesn't know it refuses the
// certificate. The OID is made from a UUID (ITU-T X.667).
inline constexpr const char* confined_extension_oid = "2.25.47003957398385885912269715588937326493";

struct Certificate {
    std::vector<std::string> names;      // DNS names, without the subject's common name
    std::vector<std::string> addresses;  // IP addresses
    std::string common_name;             // only for people
    std::int64_t not_before = 0;         // seconds since 1970
    std::int64_t not_after = 0;          // seconds since 1970
    // What its key usage allows in TLS. Known only for our own certificate.
    bool for_clients = true;
    bool for_servers = true;
    std::string key{};  // SHA-256 of its SubjectPublicKeyInfo, in hexadecimal
    // DNS names that are only for programs such as curl. They are not in `names`.
    std::vector<std::string> hosts{};
    std::vector<std::string> uris{};  // without `single_machine_uri`; see envelope::Claims

    // Its first DNS name, or its common name, or "nobody".
    std::string subject() const;
    // True if `name` is one of its DNS names. Upper and lower case are the same.
    bool names_dns(const std::string& name) const;
};

// Only for io/.
Certificate certificate_of(const x509_st& x509);
// OpenSSL's verify callback. It accepts the extension of a confined member.
int accept_confined(int is_valid, x509_store_ctx_st* check);

// The first certificate in a file. Errors: errno names, or `certificate`. Blocking.
base::Result<Certificate> read_certificate(const std::string& path);

// The same for the content of a file.
base::Result<Certificate> parse_certificate(const std::string& text);

// The date in UTC, such as "2026-01-01".
std::string date_of(std::int64_t seconds);
// The same with the time: "2026-01-01 14:03 UTC".
std::string date_and_time_of(std::int64_t seconds);

// The advice for a CA that is not valid now. No new certificate of a machine helps then.
inline constexpr const char* invalid_ca_remedy =
    "check the clocks. If they are right, make a new CA: at the issuer, stop the router, move the "
    "deployment file and `certs` away, run `jetway init`, and invite every machine. Without an "
    "issuer, remove ca.pem and ca.key, and run `jetway certs`";

}  // namespace jetway::io
