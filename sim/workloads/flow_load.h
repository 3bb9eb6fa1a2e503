// FlowLoad: steady requests between a few pairs of machines.
//
// Checked: each request arrives once and unmarked, also while its path moves to a direct link and
// back. A flow gets a direct link wherever the network allows one, and gets it again after faults.
// A direct link closes when it is slower than the route, or idle.
#pragma once

#include "sim/workloads/workload.h"

namespace jetway::sim {

class FlowLoad final : public Workload {
public:
    // `stage` must outlive this object.
    FlowLoad(Stage& stage, std::uint64_t seed);

    void begin(const Period& period) override;
    bool is_busy() const override;
    std::size_t unfinished() const override;
    void review() override;
    void finish() override;

    // Returns one end of a flow, and sends fast for a while, because that end's path will change.
    HostId expect_change();
    // Makes the path of a direct link slow, if there is one that discovery never uses.
    void slow_down_a_link();
    // How many flows have had a direct link.
    std::size_t direct_flows() const;

private:
    struct Flow {
        HostId from = 0;
        HostId to = 0;
        Service* sender = nullptr;
        std::string service;
        base::Duration fast_interval{};
        std::size_t padding_max = 0;
        bool is_sending = false;
        std::optional<base::Instant> direct_at{};  // when it last had a direct link
    };
    struct Sent {
        std::uint64_t number = 0;
        const Flow* flow = nullptr;
        std::optional<base::Instant> direct_at{};
    };

    void await_end_of_slow_link(const Flow& flow, base::Instant since, base::Instant from);
    void send_until(base::Instant until);
    void send(Flow& flow);
    void await_direct_links(base::Instant deadline, bool with_punches);
    const router::Neighbour* link_of(const Flow& flow) const;
    const Link* path_of(const Flow& flow) const;
    bool is_allowed(const Flow& flow) const;
    bool needs_punch(const Flow& flow) const;
    std::string why_relayed(bool with_punches) const;

    Stage& stage_;
    base::Random random_;
    std::deque<Flow> flows_;
    std::vector<Sent> sent_;  // since the last review
    base::Instant until_{};
    base::Instant fast_until_{};    // while a flow has no direct link
    base::Instant change_until_{};  // in any case
    bool has_begun_ = false;
};

}  // namespace jetway::sim
