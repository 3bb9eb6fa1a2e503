// Invitation: what the issuer keeps of a token, and whom it admits with it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "envelope/claims.h"

namespace jetway::enrollment {

struct Invitation {
    static constexpr std::size_t recent_uses_max = 512;
    struct Use {
        std::uint64_t digest = 0;  // identifies the join, which comes again if its answer is lost
        std::int64_t time = 0;

        friend bool operator==(const Use&, const Use&) = default;
    };

    // The uses that this machine and the other one, its standby or issuer, have passed to each other.
    // The totals only grow, so a lost or repeated message does no harm.
    struct Share {
        std::string copy_id{};  // a standby that has lost its copy begins with another ID
        std::uint64_t given = 0;
        std::uint64_t taken = 0;
        std::uint64_t left_there = 0;  // as far as this machine knows
        friend bool operator==(const Share&, const Share&) = default;
    };

    std::string name{};        // of a machine, or a pattern
    std::int64_t expires = 0;  // seconds since 1970
    std::uint64_t uses_left = 0;
    std::vector<std::string> hosts{};  // further names and IP addresses for the certificate
    std::vector<std::string> roles{};  // sorted
    bool is_ephemeral = false;
    // The uses that it had at first. It is 0 if a release before 0.3.0 has written the file.
    std::uint64_t uses = 0;
    std::string salt{};  // a secret of the issuer, so that no client can search for a name's key
    bool is_cancelled = false;
    std::int64_t last_renewal = 0;  // of an ephemeral member after `expires`, exact to a day
    std::vector<Use> recent_uses{};
    // Its file is from a backup, so it may lack uses or a cancellation. This field isn't stored.
    bool is_restored = false;
    std::optional<envelope::Limits> limits{};
    std::int64_t lifetime = 0;  // of its certificates, in seconds; 0 for the default
    std::int64_t made = 0;      // 0 if a release before 0.4.0 has written the file
    Share share{};
    // These are the token's. They are empty if a release up to 0.4.0 has written the file.
    std::string ca_hash{};
    std::vector<std::string> addresses{};
    bool has_seeds = false;  // the addresses are not from --address

    std::uint64_t all_uses_left() const { return uses_left + share.left_there; }
    bool is_pattern() const { return name.find('*') != std::string::npos; }

    friend bool operator==(const Invitation&, const Invitation&) = default;
};

// A token works only if it fits these facts of the present mesh.
struct TokenNeeds {
    std::string ca{};                       // the text of `ca.pem`
    std::vector<std::string> of_issuer{};   // addresses; they can include the standby's
    std::vector<std::string> of_standby{};  // addresses
    std::int64_t standby_since = 0;         // when those last changed
};
// Returns the end of a sentence about the token, or an empty text if the token fits.
std::string why_outdated(const Invitation& invitation, const TokenNeeds& needs);

// The ID of the token with this secret. Both are in hexadecimal.
std::string token_id(std::string_view secret);

// The content of its file. Errors have the code `damaged`.
std::string invitation_text(const Invitation& invitation);
base::Result<Invitation> parse_invitation(std::string_view text);

// Fails with `usage` unless a machine can have this name.
base::Result<void> check_machine_name(std::string_view name);

// Sorts the roles and drops repeated ones. Fails with `usage` unless a machine can have them.
base::Result<std::vector<std::string>> checked_roles(std::vector<std::string> roles);

// Fails with `usage` unless a certificate can have them.
base::Result<void> check_limits(const envelope::Limits& limits);

// Fails with `forbidden` if the invitation is cancelled, used up, expired or restored.
base::Result<void> check_is_open(const Invitation& invitation, std::int64_t now);
// The name that the new machine gets. `asked` is the one that it wants, or empty. Errors have the
// code `forbidden`.
base::Result<std::string> choose_name(const Invitation& invitation, std::string_view asked,
                                      std::string_view host);
// Both of the above.
base::Result<std::string> admit(const Invitation& invitation, std::string_view asked,
                                std::string_view host, std::int64_t now);

}  // namespace jetway::enrollment
