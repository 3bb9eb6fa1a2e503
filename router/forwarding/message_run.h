// MessageRun: consecutive messages of one read that differ only in their data, as those of send_many()
// do. The shortcut remembers what it has decided for the first one, and doesn't parse the others.
#pragma once

#include <cstring>

#include "envelope/frame.h"
#include "router/delivery/inflow.h"
#include "router/delivery/outflow.h"
#include "router/links/neighbour.h"

namespace jetway::router {

struct MessageRun {
    // Only a plain message can begin a run: no other one is without effects on calls.
    static bool can_begin(const envelope::Frame& frame, const envelope::EnvelopeView& view) {
        return view.id.empty() && view.in_reply_to.empty() && view.reply_to.empty() &&
               view.error.empty() && !view.data.empty() &&
               view.data.data() + view.data.size() == frame.body.data() + frame.body.size();
    }
    void begin(const envelope::Frame& frame, std::size_t head_size) {
        is_on = true;
        flags = frame.flags;
        hops = frame.hops;
        head.assign(frame.body.data(), frame.body.data() + head_size);
    }
    bool has(const envelope::Frame& frame) const {
        return frame.flags == flags && frame.hops == hops && frame.body.size() > head.size() &&
               std::memcmp(frame.body.data(), head.data(), head.size()) == 0;
    }

    bool is_on = false;  // if not, the pointers dangle
    std::uint8_t flags = 0;
    std::uint8_t hops = 0;
    base::Bytes head;           // what the next message has before its data
    envelope::Header header{};  // with which it leaves
    const ServiceEntry* service = nullptr;

    // At the first router.
    Outflow* outflow = nullptr;
    const MachineEntry* machine = nullptr;
    const Neighbour* next = nullptr;
    bool is_bound = false;

    // At the last one.
    Inflow* inflow = nullptr;
    Connection* taker = nullptr;
    std::size_t tag_size = 0;
};

}  // namespace jetway::router
