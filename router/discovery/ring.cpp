#include "router/discovery/ring.h"

#include <algorithm>

#include "router/services/candidate.h"

namespace jetway::discovery {

namespace {

std::uint64_t place_of(std::string_view machine, std::string_view what = {}) {
    return services::instance_id(machine, what);
}

// Unsigned subtraction wraps, as the ring does.
std::uint64_t distance(std::uint64_t from, std::string_view machine) {
    return place_of(machine) - from - 1;
}

}  // namespace

std::vector<KnownMachine> chosen_neighbours(const std::string& self,
                                            std::vector<KnownMachine> machines,
                                            std::size_t neighbours) {
    std::vector<KnownMachine> chosen;
    // Each link has two ends, so every machine dials half of its neighbours.
    for (std::size_t i = 0; i < (neighbours + 1) / 2 && !machines.empty(); ++i) {
        const std::uint64_t from = i == 0 ? place_of(self) : place_of(self, std::to_string(i));
        const auto next = std::min_element(
            machines.begin(), machines.end(), [from](const KnownMachine& a, const KnownMachine& b) {
                return distance(from, a.name) < distance(from, b.name);
            });
        chosen.push_back(std::move(*next));
        machines.erase(next);
    }
    return chosen;
}

std::size_t rank_on_ring(const std::string& self, const std::vector<KnownMachine>& machines,
                         std::string_view key) {
    const std::uint64_t from = place_of(key);
    const std::uint64_t ours = distance(from, self);
    return static_cast<std::size_t>(
        std::count_if(machines.begin(), machines.end(),
                      [&](const KnownMachine& one) { return distance(from, one.name) < ours; }));
}

}  // namespace jetway::discovery
