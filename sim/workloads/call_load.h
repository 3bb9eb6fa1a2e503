// CallLoad: programs with the C++ client library send requests, hairpins, pool jobs, events and
// streamed calls to each other. A power loss ends the programs of its machine, and new ones start.
//
// Checked: every call has its outcome, none runs twice unmarked, and no worker gets more jobs than
// it has slots.
#pragma once

#include <deque>

#include "sim/checks/job_ledger.h"
#include "sim/checks/waste.h"
#include "sim/workloads/stream_load.h"

namespace jetway::sim {

class CallLoad final : public Workload {
public:
    // A program, and its successors.
    struct Role {
        std::size_t number = 0;  // from 1
        std::string service;     // empty for a caller
        int slots = 0;
        HostId host = 0;
        Program* program = nullptr;
        const Incident* defect = nullptr;  // the last one

        std::optional<Fault> fault_at(base::Instant now) const {
            return defect != nullptr && now < defect->end ? std::optional(defect->fault)
                                                          : std::nullopt;
        }
    };

    // Both references must outlive this object.
    CallLoad(Stage& stage, StreamLoad& streams, std::uint64_t seed);

    void begin(const Period& period) override;
    bool is_connected() const override;
    bool is_busy() const override;
    std::size_t unfinished() const override;
    void review() override;
    void finish() override;

    Role& any_worker();
    Role& any_role(const std::string& name);
    // Starts the role's next program. The one before it must have ended.
    void start(Role& role);
    // Sends a job that kills each worker that gets it.
    void send_fatal_input(Incident& incident);
    void on_power_loss(HostId host);
    // True if a worker at this machine, or at any, has a job.
    bool has_jobs(std::optional<HostId> host = {}) const;
    std::size_t calls() const { return ledger_.size(); }

private:
    void add_roles(const std::string& name, std::uint64_t count, int slots);
    HostId any_host_for(const std::string& name);

    base::Duration on_job(Role& role, const Program::Job& job);
    base::Duration run(Role& role, JobLedger::Entry& entry);
    void check_placement(const Role& role, const JobLedger::Entry& entry) const;
    std::size_t draw_size();
    void watch();
    JobLedger::Entry entry_for(Work work, const std::string& destination, const Role& caller,
                               base::Duration length) const;
    void send(Work work, base::Duration length);
    void send_request(Work work, const std::string& to, Role& caller, base::Duration length);
    void send_hairpin(const std::string& to, Role& caller, base::Duration length,
                      std::size_t padding);
    void send_event(Role& caller);
    void send_backlog();

    Stage& stage_;
    StreamLoad& streams_;
    base::Random random_;
    JobLedger ledger_;
    std::set<std::string> with_gone_instance_;  // services
    WasteWatch waste_{stage_};
    std::vector<Work> works_;
    std::deque<Role> roles_;
    std::vector<std::unique_ptr<Program>> programs_;
    Incident* fatal_input_ = nullptr;  // while its job is being sent
    bool has_begun_ = false;
};

}  // namespace jetway::sim
