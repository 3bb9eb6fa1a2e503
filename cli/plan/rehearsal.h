// Rehearsal: runs a deployment in the simulator, with the real routers, until their routes have
// settled. Links and machines may then fail. The routes of a large mesh are computed instead.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "cli/plan/reach.h"
#include "config/deployment.h"
#include "router/connections/options.h"
#include "sim/checks/checker.h"
#include "sim/world/topology.h"
#include "sim/world/world.h"

namespace jetway::cli {

// The machines and links of a deployment for the simulator. Machines keep their index.
sim::Topology topology_of(const config::Deployment& deployment);

// The settings of the file's first machine. The simulator uses the same for all routers.
router::Options simulated_options(const config::Deployment& deployment);

// Links and machines that fail together, as indices in the topology.
struct Failures {
    std::vector<std::size_t> links;
    std::vector<sim::MachineId> machines;

    bool empty() const { return links.empty() && machines.empty(); }
};

using PlanProgress = std::function<void(const std::string& state)>;

struct PlanMethod {
    // Time and memory of a simulation grow with the square of this.
    std::size_t simulated_machines_max = 200;
    PlanProgress progress = [](const std::string&) {};
};

class Rehearsal {
public:
    // The same deployment always gives the same result.
    explicit Rehearsal(const config::Deployment& deployment, PlanMethod method = {});

    // Runs until the routes have settled. Error `unsettled` after at least two simulated minutes:
    // the limits in the file may be too low.
    base::Result<Reach> settle();

    // Cuts the links and kills the routers, all at the same time.
    void fail(const Failures& failures);

    // The simulated time that the last settle() took.
    base::Duration took() const { return took_; }
    const sim::Topology& topology() const { return topology_; }
    bool is_simulated() const { return world_.has_value(); }

private:
    Reach read() const;

    PlanMethod method_;
    sim::Topology topology_;
    Failures failures_;
    base::Duration patience_;
    sim::Checker checker_;
    std::optional<sim::World> world_;
    base::Instant since_;
    base::Duration took_{};
};

// Reads link:A-B and machine:C. Names may contain `-`: a link is split where both sides are
// machines with a link. Error `usage` if there is no such link or machine, or more than one.
base::Result<Failures> parse_failures(const std::vector<std::string>& written,
                                      const sim::Topology& topology);

// The link as --fail names it: "link:A-B".
std::string link_label(const sim::Topology& topology, std::size_t link);

}  // namespace jetway::cli
