#include "protocols/enrollment/admission.h"

#include <algorithm>
#include <set>

#include "envelope/digest.h"
#include "envelope/pattern.h"
#include "protocols/enrollment/ephemeral.h"

namespace jetway::enrollment {

namespace {

constexpr std::int64_t seconds_of_day = std::int64_t{24} * 3'600;

base::Error refusal(std::string why) {
    return {"forbidden", std::move(why)};
}

base::Error uninvited(std::string why, const char* code = "forbidden") {
    return {code, std::move(why), base::Cause::of(base::cause::not_invited)};
}

base::Error revoked_refusal() {
    return uninvited("this machine was revoked: get a new token with `jetway invite`");
}

base::Error self_revoked_refusal() {
    return {"overloaded", "that machine is revoked, so it issues no certificates"};
}

bool holds_name(const Member& member, const Facts& facts) {
    return member.validity.until >=
               std::min(facts.now, facts.standby_heard_at.value_or(facts.now)) &&
           !member.is_of_removed_ca && !is_revoked(member, facts);
}

std::optional<Member> holder_of(const std::string& key_or_host, const Facts& facts) {
    for (const Member& member : facts.members_with(key_or_host)) {
        if (holds_name(member, facts)) {
            return member;
        }
    }
    return std::nullopt;
}

// Routers take the certificate with the latest begin for the newest one. So the begin doesn't go
// back, unless it came from a clock that was ahead.
Member next_certificate(Member member, const Facts& facts, std::int64_t token_lifetime = 0) {
    const base::Duration lifetime = member.claims.is_ephemeral
                                        ? std::min(facts.lifetime, ephemeral_lifetime_max)
                                        : facts.lifetime;
    Validity usual = new_validity(facts.now, lifetime);
    if (token_lifetime > 0) {
        usual.until = facts.now + token_lifetime;
    }
    // A revocation that the standby has not heard of must cover this certificate, too.
    if (facts.copied_at) {
        usual.from = std::min(usual.from, new_validity(*facts.copied_at, lifetime).from);
    }
    const std::int64_t outdated = facts.key_revoked_before(envelope::renewal_key(member.name));
    member.claims.roles = remaining_roles(member, facts);
    member.validity = {
        .from = std::max({usual.from, member.validity.from <= facts.now ? member.validity.from : 0,
                          facts.name_revoked_before(member.name),
                          outdated <= facts.now + clock_skew_max + 1 ? outdated : 0}),
        .until = usual.until};
    return member;
}

// Only its invitation shows that a token still has ephemeral members, so their renewals keep it.
Verdict renewed(const Member& member, std::optional<Invitation> invitation, const Facts& facts) {
    Verdict verdict{.member =
                        next_certificate(member, facts, invitation ? invitation->lifetime : 0)};
    if (invitation && (member.claims.is_ephemeral || invitation->lifetime > 0) &&
        std::max(invitation->expires, invitation->last_renewal) < facts.now - seconds_of_day) {
        invitation->last_renewal = facts.now;
        verdict.invitation = std::move(invitation);
    }
    return verdict;
}

// In a certificate from before 0.3.0, every DNS name counts as a machine's name.
base::Result<void> check_hosts(const std::string& name, const std::vector<std::string>& hosts,
                               const Facts& facts) {
    if (const std::optional<Member> other = holder_of(name, facts)) {
        return refusal(name + " is a host name of the machine " + other->name +
                       ", so no machine can have that name");
    }
    for (const std::string& host : hosts) {
        const std::string machine =
            base::lower_case(host.substr(0, host.find_last_not_of('.') + 1));
        if (const auto other = facts.member_named(machine); other && holds_name(*other, facts)) {
            return refusal("the host " + machine +
                           " is the name of another machine: choose another");
        }
    }
    return {};
}

// The folder may be a backup, and the clock may be wrong. So the mesh has a say too. An invitation
// by name overrules the mesh if the name's certificate has ended.
bool is_taken_in_mesh(const std::string& name, const std::optional<Member>& stored, bool is_pattern,
                      const Facts& facts) {
    const Presence presence = facts.presence(name);
    if (!is_pattern) {
        return presence != Presence::unknown && !stored && facts.name_revoked_before(name) == 0;
    }
    const bool has_expired = stored && !is_revoked(*stored, facts);
    // An issuer that was running at the expiry would have seen a renewal.
    const bool has_seen_expiry =
        has_expired && stored->validity.until >= facts.now - facts.settled_seconds;
    return presence == Presence::reachable ? !has_seen_expiry
                                           : presence == Presence::missing && !has_expired;
}

// A join whose answer was lost comes again with the same key, and takes no further use.
// `occasion` tells it from a later join with that key.
base::Result<Verdict> take_use(const JoinRequest& request, Invitation invitation,
                               const std::string& name, std::int64_t occasion, const Facts& facts) {
    const std::uint64_t digest = envelope::first_of_sha256(base::as_bytes(
        invitation.salt + " " + request.key + " " + name + " " + std::to_string(occasion)));
    std::vector<Invitation::Use>& uses = invitation.recent_uses;
    std::erase_if(uses, [&](const auto& use) { return use.time < facts.now - seconds_of_day; });
    const bool is_repeated = std::ranges::count(uses, digest, &Invitation::Use::digest) > 0;
    Verdict verdict{.member =
                        next_certificate({.name = name,
                                          .key = request.key,
                                          .claims = {invitation.roles, invitation.is_ephemeral,
                                                     request.token, invitation.limits},
                                          .hosts = invitation.hosts},
                                         facts, invitation.lifetime)};
    if (!invitation.is_ephemeral) {  // a former machine of this name may have lost one of them
        verdict.member.claims.roles = invitation.roles;
    }
    invitation.is_cancelled |= is_known_as_cancelled(request.token, facts);
    if (is_repeated && !invitation.is_cancelled && !invitation.is_restored) {
        return verdict;
    }
    if (const base::Result<void> open = check_is_open(invitation, facts.now); !open) {
        return open.error();
    }
    if (invitation.uses_left == 0) {
        return facts.copied_at
                   ? base::Error{"overloaded",
                                 "the standby has used its share of the token, and the issuer has "
                                 "the rest"}
                   : base::Error{undecided, "the standby has the token's remaining uses"};
    }
    --invitation.uses_left;
    if (uses.size() >= Invitation::recent_uses_max) {
        uses.erase(uses.begin());
    }
    uses.push_back({digest, facts.now});
    verdict.invitation = std::move(invitation);
    return verdict;
}

base::Result<Verdict> join_as_ephemeral(const JoinRequest& request, const Invitation& invitation,
                                        const Facts& facts) {
    const std::string name = ephemeral_name(invitation, request.key);
    if (facts.name_revoked_before(name) > 0) {
        return revoked_refusal();
    }
    if (facts.member_named(name) || facts.is_invited(name)) {
        return refusal("the name " + name + " of this key is taken: join with a new key");
    }
    base::Result<Verdict> verdict = take_use(request, invitation, name, 0, facts);
    if (verdict && facts.is_settling && facts.is_restored) {
        return base::Error{undecided, "the issuer waits for its members to reconnect"};
    }
    return verdict;
}

base::Result<Verdict> join_as_permanent(const JoinRequest& request, const Invitation& invitation,
                                        const Facts& facts) {
    const base::Result<std::string> name = choose_name(invitation, request.machine, request.host);
    if (!name) {
        return admit(invitation, request.machine, request.host, facts.now).error();
    }
    const std::optional<Member> former = facts.member_named(*name);
    base::Result<Verdict> verdict =
        take_use(request, invitation, *name, former ? former->validity.until : 0, facts);
    const base::Result<void> free =
        verdict ? check_name_is_free(*name, invitation, facts) : verdict.error();
    if (!free) {
        return free.error();
    }
    if (facts.is_settling && (invitation.is_pattern() || facts.is_restored)) {
        return base::Error{undecided, "the issuer waits for its members to reconnect"};
    }
    if (!request.listen_ip.empty() && !holder_of(request.listen_ip, facts)) {
        verdict->member.hosts.push_back(request.listen_ip);
    }
    return verdict;
}

base::Result<Verdict> join_again(const JoinRequest& request, const Invitation& invitation,
                                 const Member& member) {
    if (!request.machine.empty() && request.machine != member.name) {
        return refusal("this machine has begun to join as " + member.name +
                       ": give that name with --machine, or get a new token");
    }
    if (!envelope::matches(invitation.name, member.name)) {
        return refusal("this machine has joined as " + member.name + ", and the token is for `" +
                       invitation.name + "`");
    }
    return Verdict{.member = member, .is_stored = true};
}

bool can_return(const Member& earlier, const JoinRequest& request, std::int64_t now) {
    if (!earlier.claims.is_ephemeral || earlier.key != request.key) {
        return false;
    }
    if (earlier.claims.token == request.token) {
        return now <= earlier.validity.until + return_seconds_max;
    }
    return now <= earlier.validity.until && request.invitation &&
           envelope::matches(request.invitation->name, earlier.name);
}

base::Result<Verdict> choose_member(const JoinRequest& request, const Facts& facts) {
    if (facts.key_revoked_before(request.token) > 0) {
        return uninvited("the token was cancelled, and its machines are revoked");
    }
    if (request.earlier && can_return(*request.earlier, request, facts.now)) {
        const bool has_same_token = request.earlier->claims.token == request.token;
        if (!is_revoked(*request.earlier, facts)) {
            return renewed(*request.earlier, has_same_token ? request.invitation : std::nullopt,
                           facts);
        }
        if (has_same_token) {
            return revoked_refusal();
        }
    }
    if (facts.copied_at && !(request.invitation && request.invitation->is_ephemeral)) {
        return uninvited(
            "this is the standby, which admits only ephemeral members with tokens that it knows",
            "overloaded");
    }
    if (!request.invitation && facts.is_restored && facts.standby_heard_at == 0) {
        return uninvited(
            "the issuer doesn't know this token, but it was restored from a backup, "
            "and has not heard from its standby yet",
            "overloaded");
    }
    if (!request.invitation) {
        return uninvited("the issuer doesn't know this token: get a new one with `jetway invite`");
    }
    if (request.key.empty()) {
        return base::Error{"certificate", "the signing request is malformed"};
    }
    if (facts.key_revoked_before(request.key) > 0) {
        return revoked_refusal();
    }
    if (const auto member = holder_of(request.key, facts); member && member->key == request.key) {
        return join_again(request, *request.invitation, *member);
    }
    if (request.invitation->is_ephemeral) {
        return join_as_ephemeral(request, *request.invitation, facts);
    }
    if (!facts.is_indexed) {
        return base::Error{undecided, "the issuer is reading its certificates"};
    }
    return join_as_permanent(request, *request.invitation, facts);
}

}  // namespace

// An ephemeral name belongs to one key for ever. So its revocations cover later certificates too.
bool is_revoked(const Member& member, const Facts& facts) {
    const std::int64_t from = member.claims.is_ephemeral ? 0 : member.validity.from;
    return std::max<std::int64_t>(from, 0) < facts.name_revoked_before(member.name) ||
           facts.key_revoked_before(member.key) > 0 ||
           facts.key_revoked_before(member.claims.token) > 0;
}

bool is_revoked_name(const std::string& name, const Facts& facts) {
    if (facts.name_revoked_before(name) == 0) {
        return false;
    }
    const std::optional<Member> latest = facts.member_named(name);
    return !latest || is_revoked(*latest, facts);
}

std::string cancellation_key(const std::string& token) {
    return envelope::sha256_hex(base::as_bytes("jetway.cancellation/1 " + token));
}

bool is_known_as_cancelled(const std::string& token, const Facts& facts) {
    return facts.key_revoked_before(cancellation_key(token)) > 0 ||
           facts.key_revoked_before(token) > 0;
}

std::vector<std::string> remaining_roles(const Member& member, const Facts& facts) {
    const std::int64_t from = member.claims.is_ephemeral ? 0 : member.validity.from;
    std::vector<std::string> roles = member.claims.roles;
    std::erase_if(roles, [&](const std::string& role) {
        return from < facts.key_revoked_before(envelope::role_key(member.name, role));
    });
    return roles;
}

base::Result<void> check_name_is_free(const std::string& name, const Invitation& invitation,
                                      const Facts& facts) {
    if (const std::int64_t from = facts.name_revoked_before(name);
        from > facts.now + clock_skew_max) {
        return refusal("the revocation of " + name + " covers all its certificates until " +
                       facts.date_text(from) +
                       ": check the issuer's clock. If it is right, wait until then, or choose "
                       "another name");
    }
    const std::optional<Member> stored = facts.member_named(name);
    if (stored && holds_name(*stored, facts)) {
        return refusal("the mesh has a machine " + stored->name +
                       ": choose another name, or first run `jetway revoke " + stored->name + "`");
    }
    if (!stored && is_ephemeral_name(name)) {
        return refusal("the name " + name + " is reserved for an ephemeral member: choose another");
    }
    if (invitation.is_pattern() && facts.is_invited(name)) {
        return refusal(name +
                       " has an invitation of its own: use that token, or choose another name");
    }
    if (is_taken_in_mesh(name, stored, invitation.is_pattern(), facts)) {
        return refusal(
            "the mesh has a machine " + name +
            ", though the issuer has no valid certificate of it: choose another name, or " +
            (stored ? "use a token from `jetway invite " + name + "`"
                    : "first run `jetway revoke " + name + " --force`"));
    }
    return check_hosts(name, invitation.hosts, facts);
}

base::Result<Verdict> decide_join(const JoinRequest& request, const Facts& facts) {
    if (facts.is_self_revoked) {
        return self_revoked_refusal();
    }
    // The other machine may have cancelled a token, or have been promoted.
    if (facts.is_settling && (facts.copied_at || facts.standby_heard_at == 0)) {
        return base::Error{undecided, "the issuer and its standby are reconnecting"};
    }
    base::Result<Verdict> verdict = choose_member(request, facts);
    if (verdict && facts.is_mesh_file_damaged) {
        return refusal(
            "the issuer's copy of the mesh configuration is damaged, so this machine would have no "
            "rules: run `jetway apply` at the issuer");
    }
    return verdict;
}

base::Result<Verdict> decide_renewal(const Member& present, const std::string& key,
                                     const Facts& facts, std::optional<Invitation> invitation) {
    if (facts.is_self_revoked) {
        return self_revoked_refusal();
    }
    if (!check_machine_name(present.name) || is_revoked(present, facts)) {
        return refusal("the certificate of " + present.name + " is revoked, or no machine's");
    }
    if (key != present.key) {
        return refusal("a renewal must keep the key");
    }
    Member member = present;
    if (const std::optional<Member> latest = facts.member_named(present.name);
        latest && latest->validity.from >= present.validity.from && !present.claims.is_ephemeral) {
        if (latest->key != present.key) {
            return refusal(present.name + " has got a newer certificate with another key");
        }
        member.claims = latest->claims;
        member.validity = latest->validity;
    }
    return renewed(member, std::move(invitation), facts);
}

base::Result<RoleChange> change_roles(const Member& member, const std::vector<std::string>& added,
                                      const std::vector<std::string>& removed, const Facts& facts) {
    if (member.claims.is_ephemeral && !added.empty()) {
        return refusal(member.name +
                       " is ephemeral, so it can only lose roles: start it with a "
                       "token that has the role");
    }
    if (!member.claims.is_ephemeral && !holds_name(member, facts)) {
        return refusal("the certificate of " + member.name +
                       " is revoked or has expired: invite the "
                       "machine again, with --role");
    }
    RoleChange change{.member = next_certificate(member, facts), .revocations = {}};
    const std::int64_t until = std::max(member.validity.from, change.member.validity.from);
    if (until > facts.now + clock_skew_max) {
        return refusal("the certificate of " + member.name + " begins " + facts.date_text(until) +
                       ": check the issuer's clock");
    }
    // The machine may never fetch this certificate, so it doesn't prolong the hold on the name.
    change.member.validity = {until + 1, member.validity.until};
    std::set<std::string> roles(added.begin(), added.end());
    roles.insert(change.member.claims.roles.begin(), change.member.claims.roles.end());
    const envelope::Revocation renewal{.machine = std::string(envelope::claims_subject),
                                       .issued_until = until,
                                       .keys = {envelope::renewal_key(member.name)}};
    change.revocations = {renewal};
    for (const std::string& role : removed) {
        // The last key is left for the revocation's expiry.
        if (change.revocations.back().keys.size() + 1 == envelope::Revocation::keys_max) {
            change.revocations.push_back(renewal);
        }
        change.revocations.back().keys.push_back(envelope::role_key(member.name, role));
        roles.erase(role);
    }
    const auto checked = checked_roles({roles.begin(), roles.end()});
    if (!checked) {
        return checked.error();
    }
    change.member.claims.roles = *checked;
    return change;
}

bool can_forget(const Member& member, std::int64_t confirmed_time, const Facts& facts) {
    // A certificate from before 0.3.0 names no token, and an upgrade leaves it in place.
    const bool has_ended =
        (!member.claims.token.empty() &&
         member.validity.from < facts.name_revoked_before(member.name)) ||
        member.validity.until <
            std::min({confirmed_time, facts.now, facts.standby_heard_at.value_or(facts.now)}) -
                kept_after_expiry;
    return has_ended && facts.presence(member.name) == Presence::unknown;
}

}  // namespace jetway::enrollment
