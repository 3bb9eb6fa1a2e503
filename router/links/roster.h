// Roster: the machines that belong to a joined mesh, also while they are off. Gossip forgets a
// machine together with its route, and no file lists them.
//
// A machine is a member from when a router first reaches it, until it is revoked or has been missing
// for 30 days. Neighbours tell each other of missing members. The roster only informs people: no
// route and no permission depends on it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/time.h"
#include "envelope/announce.h"
#include "envelope/records.h"
#include "router/links/revocations.h"

namespace jetway::router {

class Roster {
public:
    static constexpr std::size_t size_max = 10'000;
    static constexpr std::chrono::seconds missing_ttl = std::chrono::hours(30 * 24);

    // `revocations` must outlive this object.
    explicit Roster(const Revocations& revocations) : revocations_(revocations) {}

    // These three return true if a member has come or gone. `catalog` may be null.
    bool on_reached(const std::string& machine,
                    const std::shared_ptr<const envelope::Catalog>& catalog, base::Instant now);
    bool on_lost(const std::string& machine, base::Instant now);
    // Takes a missing member from a neighbour, or from the router before this one.
    bool merge(const envelope::MemberRecord& record, base::Instant now);
    // Forgets the missing members that are revoked, or have been missing for too long.
    void prune(base::Instant now);
    void clear() { members_.clear(); }

    bool has(const std::string& machine) const { return members_.contains(machine); }
    std::optional<envelope::MemberRecord> find_missing(const std::string& machine,
                                                       base::Instant now) const;
    // Both are sorted by name. A member that isn't missing has 0 `missing_seconds`.
    std::vector<envelope::MemberRecord> missing(base::Instant now) const;
    std::vector<envelope::MemberRecord> all(base::Instant now) const;

private:
    struct Member {
        envelope::MemberRecord known{};  // from before `catalog`
        std::shared_ptr<const envelope::Catalog> catalog{};
        std::optional<base::Instant> missing_since{};

        envelope::MemberRecord record(base::Instant now) const;
    };

    bool has_left(const envelope::MemberRecord& record) const;
    bool has_room(base::Instant now);

    const Revocations& revocations_;
    std::map<std::string, Member> members_;
    base::Instant next_prune_{};
};

}  // namespace jetway::router
