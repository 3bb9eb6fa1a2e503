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

    // For a router that knows no DISCARD. A service gets no error, since its handler would see it.
    // Returns the number of envelopes.
    std::uint64_t write_errors(Bytes& output) {
        std::uint64_t written = 0;
        for (const auto& [one, count] : std::exchange(counts_, {})) {
            const Value::Map error{
                {"code", one.code},
                {"message", one.message},
                {"destination", one.answer_to.empty() ? one.service : one.answer_to}};
            const Bytes body = pack(Value::Map{{"destination", one.source}, {"error", error}});
            const bool is_told = one.notifies && one.source.rfind("client-", 0) == 0;
            for (std::uint64_t i = 0; is_told && i < count && written < errors_max;
                 ++i, ++written) {
                write_frame(output, FrameKind::envelope, body);
            }
        }
        return written;
    }

private:
    static constexpr std::size_t kinds_max = 4'096;
    static constexpr std::uint64_t errors_max = 65'536;

    std::map<Discard, std::uint64_t> counts_;
};

}  // namespace jetway::detail
