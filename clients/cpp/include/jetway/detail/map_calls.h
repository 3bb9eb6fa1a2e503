// The calls of maps, which this library doesn't serve (docs/protocol.md, "Maps").
#pragma once

#include <list>
#include <memory>
#include <utility>

#include "jetway/detail/channel.h"
#include "jetway/detail/services.h"

namespace jetway::detail {

// Keeps each call until its caller ends it, so that the map's other calls reach other workers. A call
// takes a slot of its service, but no thread.
class MapCalls {
public:
    // A handler with a Stream may speak the protocol of maps itself. A call with data is no map's,
    // even if a program has passed the header on.
    static bool wants(const Job& job) {
        try {
            return job.incoming.envelope.headers.count("jetway:map") != 0 &&
                   !job.handler->takes_stream && job.incoming.open().data.is_nil();
        } catch (const JetwayError&) {
            return false;
        }
    }

    void hold(const Job& job, std::shared_ptr<Channel> channel, Time now) {
        job.incoming.envelope.cancellation.follow_stream({}, {});
        held_.push_back(
            {job.number, std::move(channel), job.incoming.envelope.cancellation, now + hold_max});
    }

    // Answers the calls that are over. Returns true if there were any.
    bool turn(Services& services, Time now) {
        if (held_.empty() || (now < probe_at_ && services.is_open())) {
            return false;
        }
        probe_at_ = now + probe_interval;
        const std::size_t count = held_.size();
        held_.remove_if([&](const Held& one) {
            if (services.is_open() && now < one.until && !one.cancellation.requested() &&
                one.channel->skip_part()) {
                return false;
            }
            try {
                one.channel->end();
            } catch (const JetwayError&) {
                one.channel->abort();
            }
            const JetwayError error("cancelled", "this service doesn't know maps");
            Call call;
            pack_fields(call, {}, Trace(), &error, {});
            services.answer(one.job, std::move(call), now, &error);
            return true;
        });
        return held_.size() < count;
    }
    Time next_turn() const { return held_.empty() ? Time::max() : probe_at_; }

private:
    static constexpr Duration hold_max = std::chrono::seconds(35);
    static constexpr Duration probe_interval = std::chrono::milliseconds(100);

    struct Held {
        std::uint64_t job = 0;
        std::shared_ptr<Channel> channel;
        Cancellation cancellation;
        Time until;
    };

    std::list<Held> held_;
    Time probe_at_{};
};

}  // namespace jetway::detail
