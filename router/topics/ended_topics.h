// EndedTopics: the last topics whose value a program has ended. Another program's library may still
// have such a value, and must not bring it back when it reconnects.
#pragma once

#include <map>
#include <string>

#include "router/topics/kept_counts.h"

namespace jetway::router::topics {

class EndedTopics {
public:
    bool empty() const { return numbers_.empty(); }
    bool has(std::string_view topic) const { return numbers_.contains(topic); }
    void add(std::string_view topic) {
        numbers_[std::string(topic)] = ++count_;
        if (numbers_.size() > 2 * kept) {
            std::erase_if(numbers_,
                          [this](const auto& one) { return one.second + kept <= count_; });
        }
    }
    void erase(std::string_view topic) {
        if (const auto found = numbers_.find(topic); found != numbers_.end()) {
            numbers_.erase(found);
        }
    }

    // In a hand-over, an ended topic has a count of zeros.
    void save(Handover& to) const {
        for (const auto& [topic, number] : numbers_) {
            to.counts[topic] = {};
        }
    }
    void take_from(Handover& from) {
        std::erase_if(from.counts, [this](const auto& one) {
            const bool has_ended = one.second == Handover::Count{};
            if (has_ended) {
                add(one.first);
            }
            return has_ended;
        });
    }

private:
    static constexpr std::size_t kept = 4'096;

    std::map<std::string, std::uint64_t, std::less<>> numbers_;
    std::uint64_t count_ = 0;
};

}  // namespace jetway::router::topics
