// StreamLoad: lets the programs of stream_programs.h connect to each other through the routers of a
// world, and decides when they act. Every machine has an instance of an open service and of one
// that may be protected. The streams of streamed calls run here, too.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/workloads/stream_programs.h"
#include "sim/workloads/workload.h"

namespace jetway::sim {

class StreamLoad final : public Workload {
public:
    // `stage` must outlive this object.
    StreamLoad(Stage& stage, std::uint64_t seed);

    void begin(const Period& period) override;
    // Runs the world until all streams have ended.
    void review() override;

    // The handler of a streamed call to the service `name` connects to its caller.
    void answer_call(HostId host, const std::string& ticket, const std::string& name,
                     const Failure& call);
    std::size_t opened() const { return pairs_.size(); }

private:
    struct AtHost {
        std::uint32_t life = 0;  // of the router that its programs use
        base::Instant acts_at = base::never;
    };
    struct Pair {
        Work work{};
        std::string service;
        HostId from = 0;
        HostId to = 0;
        base::Instant sent{};
        base::Instant began = base::never;  // at `to`
        base::Instant ended = base::never;
    };

    StreamPrograms::Place place_of(HostId host);
    void act_at(HostId host, base::Instant when);
    void act(HostId host);
    StreamProgram& open(Pair pair);
    void join(HostId host, StreamProgram& program, const router::StreamEnds::Opened& end);
    void connect(HostId host, HostId to);
    void serve(HostId host, const std::shared_ptr<router::StreamEnd>& end);
    bool are_over() const;

    Stage& stage_;
    World& world_;
    base::Random random_;
    StreamPrograms programs_{300'000, base::Random(random_.next())};
    std::vector<AtHost> hosts_;
    std::vector<Pair> pairs_;
    std::map<std::string, std::size_t> calls_;  // the numbers of pairs, by ticket
    std::size_t reviewed_ = 0;
    base::Instant until_{};
};

}  // namespace jetway::sim
