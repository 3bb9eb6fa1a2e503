// The options and the messages of a subscription.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "jetway/value.h"

namespace jetway {

struct Subscribing {
    bool latest = false;          // each topic's current value, and then always its newest
    bool direct = false;          // this machine gets a copy of its own from each source
    std::uint32_t ahead = 0;      // with `latest`: how many more messages may be on their way
    bool wait_for_router = true;  // or else subscribe() throws `no-router` after Options::timeout
};

struct TopicMessage {
    std::string topic;
    Value data;
    std::string source;                   // the publishing machine
    std::optional<std::uint64_t> missed;  // skipped messages of this topic and source, if known
    bool gone = false;                    // with `latest`: the value has ended, and `data` is nil
};

}  // namespace jetway
