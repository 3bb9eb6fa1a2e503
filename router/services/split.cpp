#include "router/services/split.h"

#include <algorithm>

#include "base/in_quotes.h"
#include "base/units.h"
#include "router/services/words.h"

namespace jetway::services {

namespace {

constexpr std::uint32_t most_weight = 10'000;

}  // namespace

bool is_version(std::string_view text) {
    const auto allowed = [](char c) { return c > ' ' && c <= '~' && c != ':' && c != ','; };
    return !text.empty() && text.size() <= Split::longest_version &&
           std::all_of(text.begin(), text.end(), allowed);
}

std::string Split::text() const {
    std::string text;
    for (const Part& part : parts_) {
        text += (text.empty() ? "" : ",") + part.version + ":" + std::to_string(part.weight);
    }
    return text;
}

// The versions lie side by side on a line, each as wide as its weight, and every caller has a fixed
// place on it.
std::uint32_t Split::version_of(std::string_view caller) const {
    std::uint64_t whole = 0;
    for (const Part& part : parts_) {
        whole += part.weight;
    }
    constexpr unsigned bits = 32;
    const std::uint64_t place = ((instance_id("split", caller) >> bits) * whole) >> bits;
    std::uint64_t end = 0;
    for (const Part& part : parts_) {
        end += part.weight;
        if (place < end) {
            return version_number(part.version);
        }
    }
    return version_number(parts_.back().version);
}

bool Split::admits(std::uint32_t version, std::uint32_t wanted) const {
    return empty() || version == wanted || version == version_number({}) ||
           std::ranges::any_of(parts_, [version](const Part& part) {
               return part.weight > 0 && version_number(part.version) == version;
           });
}

void Split::narrow(std::span<Candidate> candidates, std::string_view caller,
                   std::uint32_t wanted) const {
    if (wanted == 0 && empty()) {
        return;
    }
    wanted = wanted != 0 ? wanted : version_of(caller);
    enum Rank { best, listed, other, none };
    const auto rank_of = [&](const Candidate& candidate) {
        const auto is_its = [&](const Part& part) {
            return part.weight > 0 && version_number(part.version) == candidate.version;
        };
        return !candidate.usable                                   ? none
               : candidate.version == wanted                       ? best
               : std::any_of(parts_.begin(), parts_.end(), is_its) ? listed
                                                                   : other;
    };
    Rank rank = none;
    for (const Candidate& candidate : candidates) {
        rank = std::min(rank, rank_of(candidate));
    }
    for (Candidate& candidate : candidates) {
        candidate.usable = candidate.usable && rank_of(candidate) == rank;
    }
}

base::Result<Split> parse_split(std::string_view text) {
    Split split;
    std::uint64_t whole = 0;
    std::string_view rest = text;
    for (std::string_view part = next_part(rest, ", "); !part.empty();
         part = next_part(rest, ", ")) {
        const auto pair = pair_of(part, ':');
        const std::string_view version = pair.first;
        const base::Result<std::uint64_t> number = base::parse_count(pair.second);
        const bool again =
            std::any_of(split.parts_.begin(), split.parts_.end(),
                        [&](const Split::Part& one) { return one.version == version; });
        if (!is_version(version) || !number || *number > most_weight || again ||
            split.parts_.size() == Split::most_versions) {
            return base::Error{
                "EINVAL",
                "a split is `v1:80,v2:20`: up to 8 versions of 64 characters, each once and with a "
                "weight from 0 to 10000, not " +
                    base::in_quotes(text)};
        }
        split.parts_.push_back({std::string(version), static_cast<std::uint32_t>(*number)});
        whole += *number;
    }
    if (whole == 0 && !split.empty()) {
        return base::Error{"EINVAL", "a split needs a version with a weight above 0"};
    }
    return split;
}

}  // namespace jetway::services
