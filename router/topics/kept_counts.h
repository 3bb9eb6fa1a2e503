// A router that stops gracefully hands this state of its topics to the next one.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <vector>

namespace jetway::router::topics {

struct Handover {
    using Count = std::array<std::uint64_t, 3>;  // the last message's serial, `first` and `count`
    // The fields of PublisherSessions::Key and Session.
    using Session = std::tuple<std::string, std::string, std::uint64_t, std::uint64_t>;

    std::uint64_t serial = 0;
    std::map<std::string, Count, std::less<>> counts{};  // by topic
    std::vector<Session> sessions{};
};

}  // namespace jetway::router::topics
