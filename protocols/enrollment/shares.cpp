#include "protocols/enrollment/shares.h"

#include <algorithm>
#include <utility>

namespace jetway::enrollment {

namespace {

// Stands for the file of a standby that has not got this invitation yet.
Invitation before_first_copy(const Invitation& of_issuer) {
    return {.share = {.left_there = of_issuer.uses_left + of_issuer.share.given}};
}

// The uses of a file's machine and of the other one, once the totals have grown to these values.
std::pair<std::uint64_t, std::uint64_t> uses_after(const Invitation& file, std::uint64_t given,
                                                   std::uint64_t taken) {
    const std::uint64_t out = given - file.share.given;
    const std::uint64_t in = taken - file.share.taken;
    return {std::max(file.uses_left + in, out) - out,
            std::max(file.share.left_there + out, in) - in};
}

// Either file may be from a backup, so the lower count of each side's uses holds.
// Uses move only when one side has more than twice as many. The last one ends up at the issuer.
void balance_shares(Invitation& own, const Invitation& other, bool is_issuer) {
    Invitation::Share& share = own.share;
    const std::uint64_t sent = std::max(share.given, other.share.taken);
    const std::uint64_t received = std::max(share.taken, other.share.given);
    const auto [here, there] = uses_after(own, sent, received);
    const auto [reported_there, reported_here] = uses_after(other, received, sent);
    own.uses_left = std::min(here, reported_here);
    share = {share.copy_id, sent, received, std::min(there, reported_there)};
    if (own.uses_left > 2 * share.left_there) {
        const std::uint64_t passed = (own.uses_left - share.left_there + (is_issuer ? 0 : 1)) / 2;
        own.uses_left -= passed;
        share.given += passed;
        share.left_there += passed;
    }
}

}  // namespace

Invitation settled_at_issuer(Invitation own, const std::optional<Invitation>& of_standby,
                             const std::string& copy_id) {
    if (!own.is_ephemeral) {
        return own;
    }
    if (own.share.copy_id != copy_id) {
        own.share = {.copy_id = copy_id};
    }
    const Invitation other = of_standby.value_or(before_first_copy(own));
    own.last_renewal = std::max(own.last_renewal, other.last_renewal);
    own.is_cancelled = own.is_cancelled || other.is_cancelled;
    balance_shares(own, other, true);
    return own;
}

Invitation settled_at_standby(const std::optional<Invitation>& own, const Invitation& of_issuer,
                              const std::string& copy_id) {
    const Invitation before = own.value_or(before_first_copy(of_issuer));
    Invitation next = of_issuer;
    next.uses_left = before.uses_left;
    next.share = before.share;
    next.share.copy_id = copy_id;
    next.recent_uses = before.recent_uses;
    next.last_renewal = std::max(next.last_renewal, before.last_renewal);
    next.is_cancelled = next.is_cancelled || before.is_cancelled;
    if (of_issuer.share.copy_id == copy_id) {
        balance_shares(next, of_issuer, false);
    } else {
        next.share.left_there = of_issuer.uses_left;
    }
    return next;
}

Invitation recovered_at_issuer(const std::optional<Invitation>& own, const Invitation& of_standby) {
    const Invitation::Share& theirs = of_standby.share;
    Invitation next = own.value_or(of_standby);
    if (!own) {
        next.uses_left = theirs.left_there;
        next.share = next.is_ephemeral ? Invitation::Share{theirs.copy_id, theirs.taken,
                                                           theirs.given, of_standby.uses_left}
                                       : Invitation::Share();
        next.is_restored = next.uses == 1;  // the copy may lack its only use, as a backup may
    } else if (!next.is_ephemeral) {
        next.uses_left = std::min(next.uses_left, theirs.left_there);
    }
    next.is_cancelled = next.is_cancelled || of_standby.is_cancelled;
    next.expires = std::min(next.expires, of_standby.expires);
    next.last_renewal = std::max(next.last_renewal, of_standby.last_renewal);
    return next;
}

Invitation without_share(Invitation own) {
    own.share = {};
    return own;
}

}  // namespace jetway::enrollment
