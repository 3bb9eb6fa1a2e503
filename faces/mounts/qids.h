// Qids: the qids that users see for the files of 9P services. They are computed from the service
// and the path, so a file has the same qid at all instances. If an instance replaces a file by
// another one at the same path, the new file gets a new qid. To notice that, Qids remembers the
// last `most` files.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "protocols/ninep/message.h"

namespace jetway::mounts {

using namespace ninep;

class Qids {
public:
    explicit Qids(std::size_t most = 65'536) : most_(most) {}

    Qid root(std::string_view service) const;
    // For the first `depth` names of a path, where the instance's qid is `theirs`.
    Qid of(std::string_view service, const std::vector<std::string>& path, std::size_t depth,
           std::uint64_t instance, const Qid& theirs);

    std::size_t remembered() const { return seen_.size(); }

private:
    struct Seen {
        std::uint64_t instance = 0;
        std::uint64_t path = 0;        // in the instance's qid
        std::uint64_t generation = 0;  // 0 until the file was replaced
    };

    std::size_t most_;
    std::uint64_t generations_ = 0;
    std::unordered_map<std::uint64_t, Seen> seen_;
    std::deque<std::uint64_t> order_;
};

}  // namespace jetway::mounts
