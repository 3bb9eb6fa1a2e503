// Invitation: what the issuer keeps of a token, and whom it admits with it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace jetway::enrollment {

struct Invitation {
    std::string name{};        // of a machine, or a pattern
    std::int64_t expires = 0;  // seconds since 1970
    std::uint64_t uses_left = 0;
    std::vector<std::string> hosts{};  // further names and IP addresses for the certificate
    // Identifies the join that took the last use, for the case that the issuer then failed to store
    // the certificate.
    std::string last_use{};

    friend bool operator==(const Invitation&, const Invitation&) = default;
};

// The content of its file. Errors have the code `damaged`.
std::string invitation_text(const Invitation& invitation);
base::Result<Invitation> parse_invitation(std::string_view text);

// Fails with `usage` unless a machine can have this name.
base::Result<void> check_machine_name(std::string_view name);

// The name that the new machine gets. `asked` is the one that it wants, or empty. Errors have the
// code `forbidden`.
base::Result<std::string> admit(const Invitation& invitation, std::string_view asked,
                                std::string_view host, std::int64_t now);

}  // namespace jetway::enrollment
