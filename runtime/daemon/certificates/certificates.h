// Loads and checks the certificates that the deployment names for a machine.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/report.h"
#include "base/result.h"
#include "config/deployment.h"
#include "runtime/io/tls/tls_context.h"

namespace jetway::daemon {

// The files of the machine's certificates. Relative paths start at `folder`, that of the
// deployment.
io::TlsFiles certificate_files(const config::MachineConfig& machine, const std::string& folder);

// They come from files, or from the mesh's secret, and then may be `present` again.
// Null for a machine that uses no TLS. Error `certificate`: a file can't be used, or the
// certificate belongs to another machine. Blocking.
base::Result<std::shared_ptr<const io::TlsContext>> load_certificates(
    const config::MachineConfig& machine, const std::string& folder,
    const std::shared_ptr<const io::TlsContext>& present = nullptr);

// Reports how long the certificate is valid: as a warning if it expires within 14 days, as an error
// if it isn't valid at `now` (in seconds since 1970).
base::Report validity(const io::Certificate& certificate, std::int64_t now,
                      bool is_renewed = false);

// True if it is time to replace the CA of our own certificate.
bool ca_ends_soon(const io::TlsContext& tls, std::int64_t now);
base::Report ca_warning(const io::Certificate& ca);

}  // namespace jetway::daemon
