#include "protocols/enrollment/shares.h"

#include <algorithm>

namespace jetway::enrollment {

namespace {

// Uses move only when one side has more than twice as many. The last one ends up at the issuer.
void balance_shares(Invitation& own, const Invitation& other, bool is_issuer) {
    Invitation::Share& share = own.share;
    own.uses_left += other.share.given - std::min(other.share.given, share.taken);
    share.taken = std::max(share.taken, other.share.given);
    if (other.share.taken > share.given) {  // this file is from a backup
        own.uses_left -= std::min(own.uses_left, other.share.taken - share.given);
        share.given = other.share.taken;
    }
    share.left_there = other.uses_left + share.given - other.share.taken;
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
    const Invitation other = of_standby.value_or(Invitation());
    own.last_renewal = std::max(own.last_renewal, other.last_renewal);
    own.is_cancelled = own.is_cancelled || other.is_cancelled;
    balance_shares(own, other, true);
    return own;
}

Invitation settled_at_standby(const std::optional<Invitation>& own, const Invitation& of_issuer,
                              const std::string& copy_id) {
    const Invitation before = own.value_or(Invitation());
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

Invitation without_share(Invitation own) {
    own.share = {};
    return own;
}

}  // namespace jetway::enrollment
