#include "gossip/records.h"

#include <algorithm>

namespace jetway::gossip {

namespace {

auto place(std::vector<Exchange>& exchanges, LinkId link) {
    return std::lower_bound(exchanges.begin(), exchanges.end(), link,
                            [](const Exchange& e, LinkId id) { return e.link < id; });
}

}  // namespace

CatalogId id_of(const envelope::Catalog& catalog) {
    return {envelope::catalog_digest(catalog.machine_id, catalog.incarnation, catalog.revision),
            catalog.content};
}

base::Duration pause_before(const envelope::Catalog& catalog) {
    return std::chrono::microseconds(catalog.size());
}

Exchange* Machine::find(LinkId link) {
    const auto found = place(exchanges, link);
    return found != exchanges.end() && found->link == link ? &*found : nullptr;
}

Exchange& Machine::at(LinkId link) {
    auto found = place(exchanges, link);
    if (found == exchanges.end() || found->link != link) {
        found = exchanges.insert(found, Exchange{});
        found->link = link;
    }
    return *found;
}

void Machine::forget(LinkId link) {
    const auto found = place(exchanges, link);
    if (found != exchanges.end() && found->link == link) {
        exchanges.erase(found);
    }
    if (4 * exchanges.size() < exchanges.capacity()) {  // a seed has many links for a while
        exchanges.shrink_to_fit();
    }
}

bool Machine::announced_by_anyone() const {
    return std::any_of(exchanges.begin(), exchanges.end(),
                       [](const Exchange& e) { return e.heard_route != 0; });
}

bool Machine::is_catalog_announced() const {
    return std::ranges::find(exchanges, catalog_id, &Exchange::heard_catalog) != exchanges.end();
}

void Link::request(const std::string& machine, PendingRequest request) {
    PendingRequest& pending = requests[machine];
    pending.sequence = std::max(pending.sequence, request.sequence);
    pending.hops_left = std::max(pending.hops_left, request.hops_left);
}

// Only `cost` can make a machine unreachable. So a route needn't be learned again when the link
// recovers.
std::uint16_t Link::cost_via(std::uint16_t announced) const {
    if (add_saturating(announced, cost) == envelope::infinity) {
        return envelope::infinity;
    }
    const std::uint16_t beyond = is_suspect ? std::max(announced, suspect_cost)
                                 : backup   ? std::max(announced, backup_cost)
                                            : announced;
    return std::min<std::uint16_t>(add_saturating(add_saturating(beyond, cost), penalty),
                                   envelope::infinity - 1);
}

base::Instant Link::due() const {
    base::Instant at = base::never;
    if (heartbeat || !changed.empty() || !requests.empty() || !wants.empty()) {
        at = burst_at;
    }
    at = std::min(at, std::max(burst_at, catalogs_at));
    if (send_full && !filling) {
        at = std::min(at, std::max(burst_at, full_at));
    }
    if (want_full) {
        at = std::min(at, std::max(burst_at, want_full_at));
    }
    return at;
}

}  // namespace jetway::gossip
