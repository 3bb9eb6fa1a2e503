// Access: the access rules of one run, and what must follow from them.
//
// Only some machines may call the protected services. One machine may be a rogue. The rules exclude
// it, and its own file has none of them, or lets everybody call and offer. So only the checks of the
// other routers stand in its way.
//
// Checked: no byte of a protected service crosses a link in the open, and no excluded machine is
// served or gets a caller. sim/checks/judge.h checks that the others are served.
#pragma once

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "sim/world/service.h"

namespace jetway::sim {

class Access {
public:
    // Draws rules for these services, and writes them into the options, as each machine's own file
    // would have them. Without this call or the next one, there are no rules.
    void draw(base::Random& random, std::vector<std::string> services, Topology& topology,
              router::Options& options);
    // The same for `mesh.yml`, which no machine can evade. Returns the entries of its `access`.
    // Only machines with the role `gpu` may offer the service `needs_role`.
    std::string draw_shared(base::Random& random, std::vector<std::string> services,
                            const Topology& topology, std::string_view needs_role);
    bool is_on() const { return !services_.empty(); }
    bool is_rogue(std::string_view machine) const { return machine == rogue_; }
    std::string what() const;

    // True if the bytes that this machine exchanges with the service must stay in tunnels.
    bool is_secret(std::string_view service, std::string_view caller) const;
    bool forbids(std::string_view service, std::string_view caller,
                 std::string_view provider) const;
    // True if that caller must be served there, unless a fault prevents it.
    bool promises(std::string_view service, std::string_view caller,
                  std::string_view provider) const;

    // These say what is wrong, or return an empty text. The frame crosses a link.
    std::string wrong_on_link(const envelope::Frame& frame, const Ledger& ledger) const;
    std::string wrong_with_served(std::string_view service, const std::string& caller,
                                  const std::string& provider) const;

private:
    bool has_rule(std::string_view service) const {
        return std::ranges::count(services_, service) > 0;
    }

    std::vector<std::string> services_;  // that have a rule
    bool protects_all_ = false;
    std::set<std::string, std::less<>> callers_;
    std::string rogue_;  // may be empty
};

}  // namespace jetway::sim
