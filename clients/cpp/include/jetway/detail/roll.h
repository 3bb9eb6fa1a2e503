// The machines that a request to many has asked, until they answer (docs/protocol.md, "Calls to many").
#pragma once

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "jetway/detail/frame.h"

namespace jetway::detail {

// The machine that an answer comes from, or that a router's error is about.
inline std::string machine_of_answer(const Incoming& answer) {
    const std::string& source = answer.envelope.source;
    const std::string& address =
        source.rfind("router@", 0) == 0 ? answer.error_destination : source;
    return address.substr(address.find('@') + 1);
}

class Roll {
public:
    void begin(const Value& asked, const Value& absent) {
        const auto machines = asked.as<std::vector<std::string>>();
        silent_ = {machines.begin(), machines.end()};
        absent_ = absent.as<std::vector<std::vector<std::string>>>();
    }

    // Returns true if no other answer is missing.
    bool note(const Incoming& answer) {
        return !silent_.extract(machine_of_answer(answer)).empty() && silent_.empty();
    }

    // An error takes the place of each answer that is missing.
    std::vector<Incoming> errors(const std::string& destination, std::uint64_t id) const {
        std::vector<Incoming> all;
        const auto add = [&](const std::string& machine, const char* code,
                             const std::string& message) {
            const std::string source = destination.substr(0, destination.find('@')) + "@" + machine;
            const Value::Map error{{"code", code}, {"message", message}, {"destination", source}};
            all.emplace_back(Frame{FrameKind::envelope, 0, 0,
                                   pack(Value::Map{{"source", source},
                                                   {"destination", destination},
                                                   {"inReplyTo", id},
                                                   {"error", error}})});
        };
        for (const std::vector<std::string>& one : absent_) {
            add(one.at(0), "no-route", one.at(1));
        }
        for (const std::string& machine : silent_) {
            add(machine, "timeout", "no answer from " + machine + " in time");
        }
        return all;
    }

private:
    std::multiset<std::string> silent_;
    std::vector<std::vector<std::string>> absent_;  // each with the reason
};

}  // namespace jetway::detail
