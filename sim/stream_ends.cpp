#include "sim/stream_ends.h"

namespace jetway::sim {

using std::chrono::milliseconds;

StreamEnds::StreamEnds(router::Router& router, StreamLoad& load, base::Instant now)
    : router_(router),
      load_(load),
      now_(now),
      act_at_(now),
      streams_(
          load.options, router.options().machine, *this,
          [this](streams::StreamId stream, std::string_view, base::ByteView request) {
              load_.programs.on_open(streams_, stream, request);
              act_at_ = now_;
          },
          base::Random(load.random.next())) {
    router.streams().on_message(
        [this](base::ByteView body, const std::shared_ptr<base::Bytes>* owner, base::Instant at) {
            now_ = at;
            streams_.on_message(body, owner, at);
        });
    router.streams().on_way_changed([this](std::string_view machine, base::Instant at) {
        now_ = at;
        streams_.on_way_changed(machine, at);
    });
    router.streams().on_way_suspect([this](std::string_view machine, base::Instant at) {
        now_ = at;
        streams_.on_way_suspect(machine, at);
    });
}

void StreamEnds::turn(base::Instant now) {
    now_ = now;
    if (act_at_ <= now) {
        act();
    }
    streams_.turn(now);
}

void StreamEnds::open_some(base::Instant now) {
    const std::string& machine = load_.machines[load_.random.below(load_.machines.size())];
    for (std::uint64_t i = load_.random.below(4); i > 0 && machine != router_.options().machine;
         --i) {
        load_.programs.open(streams_, machine, now);
    }
    act_at_ = now;
}

void StreamEnds::act() {
    base::Random& random = load_.random;
    if (now_ < load_.until && random.below(40) == 0) {
        const std::string& machine = load_.machines[random.below(load_.machines.size())];
        if (machine != router_.options().machine) {
            load_.programs.open(streams_, machine, now_);
        }
    }
    const bool is_quiet = load_.programs.are_quiet(streams_);
    if (load_.programs.act(streams_)) {
        act_at_ = now_ + milliseconds(1 + random.below(is_quiet ? 2'000 : 50));
    } else {
        act_at_ = now_ < load_.until ? now_ + milliseconds(random.below(2'000)) : base::never;
    }
}

}  // namespace jetway::sim
