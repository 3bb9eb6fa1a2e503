// Chooser: chooses an instance of one service by its policy, and remembers which one is next.
//
// It never chooses an instance that isn't usable, and the same calls always give the same choices.
// The caller passes all candidates each time, with their load and health. Instances may come and go
// between two calls without disturbing the turns of the others. They are identified by id, so their
// order doesn't matter. If two have the same id, the first is taken.
//
//   peek()         returns the index of the next instance, and changes nothing
//   took(index)    notes that this instance was used, and goes on to the next one
//   choose()       peek(), then took()
//
// A choice takes O(candidates). Only `weighted` needs memory: 16 bytes per candidate.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "base/random.h"
#include "router/services/candidate.h"
#include "router/services/policy.h"

namespace jetway::services {

class Chooser {
public:
    Chooser(Policy policy, base::Random random) : policy_(std::move(policy)), random_(random) {}

    const Policy& policy() const { return policy_; }
    void set_policy(const Policy& policy) { policy_ = policy; }

    // The index of the candidate to use; nothing if none is usable. Only `sticky` uses `key`.
    std::optional<std::size_t> peek(std::span<const Candidate> candidates,
                                    std::string_view key) const;

    // Notes that candidates[chosen] was used. It needn't be the one that peek() returned.
    void took(std::span<const Candidate> candidates, std::size_t chosen);

    std::optional<std::size_t> choose(std::span<const Candidate> candidates, std::string_view key) {
        const std::optional<std::size_t> chosen = peek(candidates, key);
        if (chosen) {
            took(candidates, *chosen);
        }
        return chosen;
    }

private:
    // For `weighted`: above 0 if a candidate got less than its share, below 0 if it got more.
    struct Credit {
        std::uint64_t id = 0;
        std::int64_t value = 0;
    };

    template <typename Among>
    std::optional<std::size_t> next_in_turn(std::span<const Candidate> candidates,
                                            Among among) const;
    std::optional<std::size_t> any(std::span<const Candidate> candidates) const;
    std::optional<std::size_t> by_weight(std::span<const Candidate> candidates) const;
    std::vector<Credit> credits_of(std::span<const Candidate> candidates) const;

    Policy policy_;
    base::Random random_;
    std::uint64_t last_ = 0;  // the id of the last choice
    std::vector<Credit> credits_;
};

}  // namespace jetway::services
