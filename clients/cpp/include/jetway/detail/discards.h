// What this client has given up, until the router is told (docs/protocol.md, "Discards").
#pragma once

#include <algorithm>
#include <map>
#include <string>
#include <tuple>
#include <utility>

#include "jetway/detail/frame.h"

namespace jetway::detail {

struct Discard {
    std::string service;
    std::string source;     // of the envelope that the service has received
    std::string answer_to;  // set if only the answer is lost
    std::string code;
    std::string message;
    bool notifies = false;  // nothing else tells the source

    bool operator<(const Discard& other) const {
        return std::tie(service, source, answer_to, code, notifies) <
               std::tie(other.service, other.source, other.answer_to, other.code, other.notifies);
    }
};

class Discards {
public:
    void add(Discard discard) {
        if (counts_.size() >= kinds_max && counts_.count(discard) == 0) {
            discard = {discard.service, {}, {}, "link-lost", "too many senders to tell", false};
        }
        ++counts_[std::move(discard)];
    }
    bool empty() const { return counts_.empty(); }

    void write_frames(Bytes& output) {
        for (const auto& [one, count] : std::exchange(counts_, {})) {
            write_frame(output, FrameKind::discard,
                        pack(Value::Map{{"service", one.service},
                                        {"source", one.source},
                                        {"answerTo", one.answer_to},
                                        {"code", one.code},
                                        {"message", one.message},
                                        {"notify", one.notifies},
                                        {"count", count}}));
        }
    }

private:
    static constexpr std::size_t kinds_max = 4'096;

    std::map<Discard, std::uint64_t> counts_;
};

}  // namespace jetway::detail
