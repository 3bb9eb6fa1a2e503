// Followers: requests that wait for something to happen: `events` for the next event, `subscribe`
// for a change of a service.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "base/time.h"

namespace jetway::router {

class Followers {
public:
    static constexpr std::size_t most = 256;
    static constexpr std::size_t most_of_peer = 64;

    struct Follower {
        std::string peer;       // who asks: see RequestQueue::Asker
        std::string source;     // the same
        std::string answer_to;  // address
        base::Bytes id;         // of the request, raw
        std::function<bool()> has_happened;
        std::function<base::Result<base::Bytes>()> answer;
        base::Instant until{};
    };
    // Returns false if the request must be answered now: it has happened already, or too many
    // followers wait, of this peer or in all.
    bool add(Follower follower);
    // Removes and returns the followers whose answer is due: it has happened, or they have waited
    // long enough.
    std::vector<Follower> take_answerable(base::Instant now);
    // Removes and returns those whose source is at that machine.
    std::vector<Follower> take_from(std::string_view machine);
    base::Instant next_deadline() const;

private:
    std::vector<Follower> followers_;
};

}  // namespace jetway::router
