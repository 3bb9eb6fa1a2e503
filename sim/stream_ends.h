// StreamEnds: the ends of byte streams at one simulated router, and when their programs act.
// runtime/daemon/streams/byte_streams.h does the same for real sockets.
#pragma once

#include "router/router.h"
#include "router/streams/streams.h"
#include "sim/stream_programs.h"

namespace jetway::sim {

// What all routers of a world share.
struct StreamLoad {
    explicit StreamLoad(std::uint64_t seed) : random(seed) {}

    streams::Options options{};
    std::vector<std::string> machines{};  // that programs connect to
    base::Instant until{};                // after this, no program connects any more
    base::Random random;
    StreamPrograms programs{300'000, base::Random(random.next())};
};

class StreamEnds final : private streams::Carrier {
public:
    // Both references outlive this object.
    StreamEnds(router::Router& router, StreamLoad& load, base::Instant now);
    ~StreamEnds() override { load_.programs.kill(streams_); }

    // Call it before the end of each turn of the router.
    void turn(base::Instant now);
    // Some programs connect to one machine. They begin in the router's next turn.
    void open_some(base::Instant now);
    base::Instant next_deadline() const { return std::min(act_at_, streams_.next_deadline()); }
    std::size_t size() const { return streams_.size(); }

private:
    Sent send(std::string_view machine, base::ByteView head, base::ByteView bytes,
              const std::shared_ptr<base::Bytes>* owner) override {
        return router_.streams().send(machine, head, bytes, owner, now_);
    }
    bool has_sound_route(std::string_view machine) const override {
        return router_.streams().has_sound_route(machine);
    }
    void act();

    router::Router& router_;
    StreamLoad& load_;
    base::Instant now_;
    base::Instant act_at_;
    streams::Streams streams_;
};

}  // namespace jetway::sim
