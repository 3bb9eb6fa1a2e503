// MessageLoad: clients without a session send single envelopes, bursts and large envelopes to the
// services s0, s1, and so on, while the policies of these services change. The services attach in
// every run, also if its plan has no `messages`.
#pragma once

#include <set>

#include "sim/checks/breaker_reasons.h"
#include "sim/workloads/workload.h"

namespace jetway::sim {

class MessageLoad final : public Workload {
public:
    // `stage` must outlive this object.
    MessageLoad(Stage& stage, std::uint64_t seed);

    void begin(const Period& period) override;
    void probe() override;
    std::size_t unfinished() const override;
    void review() override;
    void finish() override;

private:
    struct Sent {
        std::uint64_t number = 0;
        bool is_in_heavy_load = false;
    };

    std::string any_destination();
    void send(Service& from, const std::string& destination, std::size_t padding, bool is_heavy);
    std::string blocked_service() const;
    void change_policy();
    std::vector<Instance> instances_for(const Ledger::Entry& entry) const;

    Stage& stage_;
    base::Random random_;
    std::vector<Service*> services_;  // by host
    std::map<std::string, BreakerReasons> breaker_reasons_;
    std::vector<Sent> sent_;  // since the last review
    std::set<std::string, std::less<>> with_breaker_;
    std::set<std::string, std::less<>> pools_;
};

}  // namespace jetway::sim
