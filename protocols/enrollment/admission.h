// The issuer's decisions: who may join or renew, under which name, and with which claims and
// validity (docs/joining.md). Times are seconds since 1970.
//
// Left to the caller: checking signatures, storing, and signing, which ends a certificate no later
// than its CA.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "envelope/claims.h"
#include "protocols/enrollment/invitation.h"
#include "protocols/enrollment/validity.h"

namespace jetway::enrollment {

// The content of a machine's certificate.
struct Member {
    std::string name{};
    std::string key{};  // see envelope::Revocation
    Validity validity{};
    envelope::Claims claims{};
    std::vector<std::string> hosts{};  // further DNS names and IP addresses
    bool is_of_removed_ca = false;
};

enum class Presence : std::uint8_t { unknown, missing, reachable };

// The issuer decides by these facts. The defaults describe an empty mesh. Look-ups ignore case.
struct Facts {
    template <typename T>
    using Lookup = std::function<T(const std::string&)>;
    template <typename T>
    static T none(const std::string&) {
        return {};
    }
    using Members = std::vector<Member>;

    std::int64_t now = 0;
    base::Duration lifetime = std::chrono::hours(365 * 24);
    bool is_indexed = true;    // members_with() is complete
    bool is_settling = false;  // the issuer has just started, so presence() may lack members
    std::int64_t settled_seconds = 0;  // how long it has run since then, by a monotonic clock
    bool is_mesh_file_damaged = false;
    bool is_restored = false;  // the folder is from a backup, so it may lack members
    bool is_self_revoked = false;
    // At a standby: the issuer's time of its copy.
    std::optional<std::int64_t> copied_at{};
    // At an issuer with a standby: it knows the standby's renewals until this time.
    std::optional<std::int64_t> standby_heard_at{};

    // The stored certificates: the latest one of a name, and all that have a key or a host.
    Lookup<std::optional<Member>> member_named = none<std::optional<Member>>;
    Lookup<Members> members_with = none<Members>;
    Lookup<bool> is_invited = none<bool>;  // an open invitation has exactly this name
    Lookup<Presence> presence = none<Presence>;
    // The first begin that no revocation covers, or 0 if there is no revocation. The second look-up
    // takes any key of a revocation, such as a machine's key, a token or envelope::role_key().
    Lookup<std::int64_t> name_revoked_before = none<std::int64_t>;
    Lookup<std::int64_t> key_revoked_before = none<std::int64_t>;
    std::function<std::string(std::int64_t)> date_text = [](std::int64_t time) {
        return std::to_string(time);
    };
};

struct JoinRequest {
    std::string token{};                     // the ID of the secret that the client has sent
    std::optional<Invitation> invitation{};  // of that token
    std::string key{};                       // empty unless the client has proved to have it
    std::string machine{};                   // these two are those of Message
    std::string host{};
    std::string listen_ip{};          // only if the client also connects from there
    std::optional<Member> earlier{};  // its `certificate`, only if a trusted CA has signed it
};

// The caller stores `invitation` first, so that no crash lets a token admit a machine too many. It
// then stores the certificate, unless the member is ephemeral, and answers last.
struct Verdict {
    Member member{};
    bool is_stored = false;                  // the answer is the certificate that the issuer has
    std::optional<Invitation> invitation{};  // of the member's token, if it has changed
};

// This error code is no refusal: the caller asks again when the facts are complete.
inline constexpr const char* undecided = "undecided";

// Errors: `forbidden`, `too-large`, `certificate`, `undecided`, and `overloaded` if the other one of
// the issuer and its standby may be able to answer.
base::Result<Verdict> decide_join(const JoinRequest& request, const Facts& facts);
// `key` is that of the signing request, and `invitation` that of the member's token.
base::Result<Verdict> decide_renewal(const Member& present, const std::string& key,
                                     const Facts& facts, std::optional<Invitation> invitation = {});

// Fails with `forbidden` unless the invitation can give this name to a new permanent member.
base::Result<void> check_name_is_free(const std::string& name, const Invitation& invitation,
                                      const Facts& facts);
bool is_revoked(const Member& member, const Facts& facts);
// True if a machine of this name is revoked, and the issuer has admitted no other one since.
bool is_revoked_name(const std::string& name, const Facts& facts);

// A revocation with this key covers no certificate. It only says that the token is cancelled.
std::string cancellation_key(const std::string& token);
// True if the revocations say so. An invitation from a backup may not.
bool is_known_as_cancelled(const std::string& token, const Facts& facts);

// The certificate's roles, without those that were taken away.
std::vector<std::string> remaining_roles(const Member& member, const Facts& facts);

struct RoleChange {
    Member member;                                  // its next certificate
    std::vector<envelope::Revocation> revocations;  // unsigned
};
// Errors: `forbidden`, `usage`.
base::Result<RoleChange> change_roles(const Member& member, const std::vector<std::string>& added,
                                      const std::vector<std::string>& removed, const Facts& facts);

// Expired certificates and invitations stay in the issuer's folder for this long.
inline constexpr std::int64_t kept_after_expiry = std::int64_t{30} * 24 * 3'600;
// True if the issuer may delete a member's certificate. `confirmed_time` is a time that a second
// machine's clock has reached too, so that one wrong clock frees no name.
bool can_forget(const Member& member, std::int64_t confirmed_time, const Facts& facts);

}  // namespace jetway::enrollment
