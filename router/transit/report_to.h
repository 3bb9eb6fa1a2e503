// ReportTo: who waits to hear what becomes of a message.
#pragma once

#include <cstdint>

namespace jetway::router {

struct ReportTo {
    enum class Kind : std::uint8_t {
        nobody,   // its sender gets only error envelopes
        sender,   // a program here: `party` is its client number, and `number` its own count
        flow,     // the message has arrived in the flow `party`, with this number
        hairpin,  // it answers the message with this number in the flow `party`
        part,     // it is a part of the call `party` in SplitCalls
        answer,   // it answers that call
        outcome,  // it is the outcome of the job `party`
        keeper,   // the MessageKeeper, which has numbered it
    };

    std::uint64_t party = 0;
    std::uint64_t number = 0;
    Kind kind = Kind::nobody;

    bool is_set() const { return kind != Kind::nobody; }
    bool is_of_split_call() const { return kind == Kind::part || kind == Kind::answer; }
    // True if it can't go to another instance once a program has it.
    bool stays_with_instance() const { return kind == Kind::part || kind == Kind::outcome; }
};

// The state of a message that is settled from end to end.
struct DeliveryMark {
    // Its place among all messages of this machine's programs. It is 0 for any other envelope.
    std::uint64_t order = 0;
    ReportTo report_to{};
    bool was_released = false;  // a flow has carried it, and has given it back
    std::uint8_t reruns = 0;    // so far
    std::uint8_t releases = 0;  // the same, for a request or an event
};

}  // namespace jetway::router
