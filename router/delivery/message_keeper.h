// MessageKeeper: a part of the router that takes messages over from programs, keeps them, and becomes
// their sender. It sends in flows of its own (see Outflows::open_kept), or as jobs.
//
// Delivery keeps nothing for it: whatever would be bound anew, run again or handed over, the keeper
// hears as a fate instead.
#pragma once

#include "envelope/flow.h"
#include "router/transit/transit.h"

namespace jetway::router {

class MessageKeeper {
public:
    virtual ~MessageKeeper() = default;

    // A program has sent an envelope with envelope::durable_key, and its addresses are checked.
    virtual void take(const Transit& message, base::Instant now) = 0;
    // The fate is that of `fate.count` messages, from `to.number` on. This must not send anything.
    virtual void on_fate(const ReportTo& to, const envelope::Fate& fate) = 0;
    // A message has failed, and its sender has gone. `message` is null if its data was dropped.
    virtual void on_orphan(const Transit* message, const envelope::ErrorFields& error,
                           base::Instant now) = 0;
};

inline bool is_from_keeper(std::string_view source) {
    return source.starts_with(envelope::keeper_prefix);
}

}  // namespace jetway::router
