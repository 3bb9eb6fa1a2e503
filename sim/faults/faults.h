// Faults: breaks a simulated mesh in many ways, and repairs it in the end. The seed decides where
// and for how long. Each fault that happens is an incident of the timeline.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "sim/faults/intruder.h"
#include "sim/faults/liar.h"
#include "sim/faults/operations.h"
#include "sim/workloads/applies.h"
#include "sim/workloads/flow_load.h"

namespace jetway::sim {

class Faults {
public:
    // The workloads that some faults act on. One is null if the plan has no such fault.
    struct Targets {
        CallLoad* calls = nullptr;
        FlowLoad* flows = nullptr;
        Applies* applies = nullptr;
    };

    // `stage` and the targets must outlive this object.
    Faults(Stage& stage, Targets targets, std::uint64_t seed)
        : stage_(stage),
          world_(stage.world),
          targets_(targets),
          random_(seed),
          operations_(stage, targets.calls, random_.next()) {}

    // Starts a fault at a random place. It ends by itself, before `until`, unless it is an operation.
    void inject(Fault fault, base::Instant until);
    // Ends all faults that haven't ended yet.
    void end_all();
    bool is_operating() const { return operations_.is_busy(); }

private:
    Incident& note(Incident incident);
    void note_instant(Incident incident) { note(std::move(incident)).end = world_.now(); }
    base::Instant draw_end(base::Instant until);
    void note_until(Incident incident, base::Instant until, std::function<void()> end);

    void fail_links(Fault fault, std::vector<std::size_t> links, bool is_silent,
                    base::Instant until);
    void one_way(base::Instant until);
    void rebind();
    void partition(base::Instant until);
    void end_router(Fault fault, base::Instant until);
    void lose_power(HostId host);
    void lose_for_good();
    void revoke(base::Instant until);
    void break_worker(Fault fault, base::Instant until);
    void restart(HostId host, base::Instant until);
    void pause(base::Instant until);
    void overload(base::Instant until);
    void fail_service(Fault fault, base::Instant until);
    void twin(base::Instant until);
    void liar(Fault fault, base::Instant until);
    void intrude(Fault fault, base::Instant until);
    void turn_direct_links_off();
    void set_direct_links(HostId id, bool is_on);

    HostId any_victim();
    std::size_t any_link();
    HostId any_host() { return stage_.any_host(random_); }
    // The links of a machine. If it is behind NAT, they may be those of its site to the outside.
    std::vector<std::size_t> uplinks_of(HostId host, bool of_site) const;

    Stage& stage_;
    World& world_;
    Targets targets_;
    base::Random random_;
    Operations operations_;
    std::vector<std::unique_ptr<Liar>> liars_;
    std::vector<std::unique_ptr<Intruder>> intruders_;
    std::vector<HostId> twins_;
};

}  // namespace jetway::sim
