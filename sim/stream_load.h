// StreamLoad: lets the programs of stream_programs.h connect to each other through the routers of a
// world, and decides when they act. Every machine has an instance of `open_service`, and with
// access rules one of Access::of_streams.
#pragma once

#include <string>
#include <vector>

#include "sim/access.h"
#include "sim/stream_programs.h"
#include "sim/world.h"

namespace jetway::sim {

class StreamLoad {
public:
    static constexpr std::string_view open_service = "pipe";

    // Both references must outlive this object.
    StreamLoad(World& world, const Access& access, std::uint64_t seed);

    // Programs connect now and then, until that time. With `at_once`, some do so at every machine now.
    void connect_until(base::Instant until, bool at_once);
    // True if no stream of a program is left.
    bool are_over() const;
    // Says who was served against the access rules. Empty if nobody was.
    const std::string& breach() const { return breach_; }
    // How often a protected service has served a stream, and how often a rule had to prevent it.
    std::uint64_t protected_served() const { return protected_served_; }
    std::uint64_t forbidden() const { return forbidden_; }

    base::Random random;
    StreamPrograms programs{300'000, base::Random(random.next())};

private:
    struct AtHost {
        std::uint32_t life = 0;  // of the router that its programs use
        base::Instant acts_at = base::never;
    };

    StreamPrograms::Place place_of(HostId host);
    void act_at(HostId host, base::Instant when);
    void act(HostId host);
    void connect(HostId host, HostId to);
    void serve(HostId host, const std::shared_ptr<router::StreamEnd>& end);

    World& world_;
    const Access& access_;
    std::vector<AtHost> hosts_;
    std::vector<HostId> callers_;  // by the number of the pair
    base::Instant until_{};
    std::string breach_;
    std::uint64_t protected_served_ = 0;
    std::uint64_t forbidden_ = 0;
};

}  // namespace jetway::sim
