#include "router/services/chooser.h"

#include <algorithm>
#include <cmath>
#include <map>

#include "base/fnv.h"

namespace jetway::services {

namespace {

// FNV-1a, followed by the mixing step of Random, so that every bit of the text affects every bit.
std::uint64_t hash(std::uint64_t seed, std::string_view text) {
    return base::Random(base::fnv64(seed, text)).next();
}

// Rendezvous hashing with weights: each candidate gets a number from (key, id), and the highest
// wins. When a candidate goes, only its own keys move. With a uniform u, -w / ln(u) wins as often
// as the weight w demands (Schindelhauer, Schomaker: "Weighted distributed hash tables", SPAA
// 2005).
double draw(std::uint64_t key, const Candidate& candidate) {
    const std::uint64_t mixed = base::Random(key ^ base::Random(candidate.id).next()).next();
    const double uniform = (static_cast<double>(mixed >> 11U) + 0.5) * 0x1.0p-53;  // in (0, 1)
    return -static_cast<double>(candidate.weight) / std::log(uniform);
}

std::optional<std::size_t> by_key(std::span<const Candidate> candidates, std::string_view key) {
    const std::uint64_t hashed = hash(base::fnv64_basis, key);
    std::optional<std::size_t> best;
    double most = 0;
    for (std::size_t i = 0; i < candidates.size(); ++i) {
        const double drawn = candidates[i].usable ? draw(hashed, candidates[i]) : 0;
        if (candidates[i].usable && (!best || drawn > most)) {
            best = i;
            most = drawn;
        }
    }
    return best;
}

// The lowest `measure` of all usable candidates.
template <typename Measure>
std::uint64_t least(std::span<const Candidate> candidates, Measure measure) {
    std::uint64_t value = UINT64_MAX;
    for (const Candidate& candidate : candidates) {
        if (candidate.usable) {
            value = std::min<std::uint64_t>(value, measure(candidate));
        }
    }
    return value;
}

}  // namespace

std::uint64_t instance_id(std::string_view where, std::string_view what) {
    return hash(hash(base::fnv64_basis, where), what);
}

std::uint64_t instance_id(std::string_view machine, const envelope::InstanceAddress& address) {
    return instance_id(address.is_local() ? machine : std::string_view(), address.text());
}

std::uint64_t capability_number(std::string_view capability) {
    return instance_id("capability", capability);
}

bool Wanted::can(const Capabilities* capabilities) const {
    return capability == 0 ||
           (capabilities != nullptr &&
            std::binary_search(capabilities->begin(), capabilities->end(), capability));
}

std::uint32_t version_number(std::string_view version) {
    return static_cast<std::uint32_t>(hash(base::fnv64_basis, version));
}

// The candidate with the next higher id after the last choice. If there is none, the one with the
// lowest id. So each gets a turn, even if others come and go.
template <typename Among>
std::optional<std::size_t> Chooser::next_in_turn(std::span<const Candidate> candidates,
                                                 Among among) const {
    std::optional<std::size_t> best;
    const auto distance = [this](const Candidate& candidate) { return candidate.id - last_ - 1; };
    for (std::size_t i = 0; i < candidates.size(); ++i) {
        if (candidates[i].usable && among(candidates[i]) &&
            (!best || distance(candidates[i]) < distance(candidates[*best]))) {
            best = i;
        }
    }
    return best;
}

std::optional<std::size_t> Chooser::any(std::span<const Candidate> candidates) const {
    const auto usable = [](const Candidate& candidate) { return candidate.usable; };
    const auto count = std::count_if(candidates.begin(), candidates.end(), usable);
    base::Random random = random_;  // only took() advances the real one
    std::uint64_t skip = random.below(static_cast<std::uint64_t>(count));
    for (std::size_t i = 0; i < candidates.size(); ++i) {
        if (candidates[i].usable && skip-- == 0) {
            return i;
        }
    }
    return std::nullopt;
}

// The credit of each candidate, in the order of `candidates`. A new candidate has 0.
std::vector<Chooser::Credit> Chooser::credits_of(std::span<const Candidate> candidates) const {
    const bool same =
        std::equal(credits_.begin(), credits_.end(), candidates.begin(), candidates.end(),
                   [](const Credit& credit, const Candidate& c) { return credit.id == c.id; });
    if (same) {
        return credits_;
    }
    std::map<std::uint64_t, std::int64_t> before;
    for (const Credit& credit : credits_) {
        before.emplace(credit.id, credit.value);
    }
    std::vector<Credit> credits;
    credits.reserve(candidates.size());
    for (const Candidate& candidate : candidates) {
        const auto found = before.find(candidate.id);
        credits.push_back({candidate.id, found != before.end() ? found->second : 0});
    }
    return credits;
}

// Before each choice, every candidate gains its weight as credit. The one with the most credit is
// chosen, and pays the sum of all weights. So each gets its share, evenly mixed.
std::optional<std::size_t> Chooser::by_weight(std::span<const Candidate> candidates) const {
    const std::vector<Credit> credits = credits_of(candidates);
    std::optional<std::size_t> best;
    const auto worth = [&](std::size_t i) {
        return credits[i].value + std::int64_t{candidates[i].weight};
    };
    for (std::size_t i = 0; i < candidates.size(); ++i) {
        if (candidates[i].usable &&
            (!best || worth(i) > worth(*best) ||
             (worth(i) == worth(*best) && candidates[i].id < candidates[*best].id))) {
            best = i;
        }
    }
    return best;
}

std::optional<std::size_t> Chooser::peek(std::span<const Candidate> candidates,
                                         std::string_view key) const {
    const auto all = [](const Candidate&) { return true; };
    switch (policy_.kind) {
        case Policy::Kind::round_robin:
        case Policy::Kind::pool:  // for one-way messages
            return next_in_turn(candidates, all);
        case Policy::Kind::fastest:  // its load is the time until an answer
        case Policy::Kind::least_conn: {
            const std::uint64_t load = least(candidates, [](const Candidate& c) { return c.load; });
            return next_in_turn(candidates, [&](const Candidate& c) { return c.load == load; });
        }
        case Policy::Kind::random:
            return any(candidates);
        case Policy::Kind::weighted:
            return by_weight(candidates);
        case Policy::Kind::nearest: {
            const std::uint64_t cost = least(candidates, [](const Candidate& c) { return c.cost; });
            return next_in_turn(candidates, [&](const Candidate& c) { return c.cost == cost; });
        }
        case Policy::Kind::sticky:
            return key.empty() ? next_in_turn(candidates, all) : by_key(candidates, key);
    }
    return std::nullopt;
}

void Chooser::took(std::span<const Candidate> candidates, std::size_t chosen) {
    last_ = candidates[chosen].id;
    if (policy_.kind == Policy::Kind::random) {
        random_.next();
    }
    if (policy_.kind != Policy::Kind::weighted) {
        credits_.clear();
        return;
    }
    credits_ = credits_of(candidates);
    std::int64_t all = 0;
    for (std::size_t i = 0; i < candidates.size(); ++i) {
        if (candidates[i].usable) {
            credits_[i].value += candidates[i].weight;
            all += candidates[i].weight;
        }
    }
    credits_[chosen].value -= all;
}

}  // namespace jetway::services
