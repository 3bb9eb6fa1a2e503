// The files that a join finds on a machine which is a member already.
#pragma once

#include <optional>
#include <string>

#include "config/deployment.h"
#include "envelope/claims.h"
#include "protocols/enrollment/token.h"
#include "runtime/io/tls/certificate.h"
#include "runtime/io/tls/issuer.h"
#include "runtime/io/tls/tls_context.h"
#include "runtime/transport/proxy.h"

namespace jetway::cli {

inline constexpr std::size_t join_file_bytes_max = std::size_t{8} << 20U;

// The machine of a deployment file that belongs to the token's mesh already. At most it needs a
// new certificate, because the old one has expired, is revoked, or is of a CA that was replaced.
std::optional<config::MachineConfig> former_member(const std::string& file,
                                                   const enrollment::Token& token);

// The proxy that the machine's router uses. Without one in the file, that of the environment applies.
transport::ProxySettings proxy_of(const config::MachineConfig& machine);

// The key and the certificate that a member has.
struct MemberIdentity {
    io::TlsFiles files;
    io::Issued pem;
    io::Certificate certificate;
    envelope::Claims claims;
    std::string ca;
};

std::optional<MemberIdentity> identity_of(const config::MachineConfig& machine,
                                          const std::string& file);

// Keeps the file's permissions.
base::Result<void> rewrite_kept_file(const std::string& file, const std::string& text);

}  // namespace jetway::cli
