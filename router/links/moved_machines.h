// MovedMachines: notices that a former neighbour has gone to another mesh. Without a CA, a mesh has no
// name, but a machine's seeds say where it belongs. It has moved if it has restarted with seeds of
// which it had none before. A router whose own seeds are gone takes nobody for moved, because their
// replacement looks the same.
#pragma once

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "envelope/hello.h"

namespace jetway::router {

// False if either list is empty, because nothing is known then.
inline bool are_other_seeds(const std::vector<std::uint64_t>& a,
                            const std::vector<std::uint64_t>& b) {
    return !a.empty() && !b.empty() && std::ranges::find_first_of(a, b) == a.end();
}

class MovedMachines {
public:
    void on_linked(const envelope::Hello& hello) {
        known_.erase(hello.machine_id);
        if (known_.size() == machines_max) {
            known_.erase(std::ranges::min_element(
                known_, {}, [](const auto& one) { return one.second.number; }));
        }
        if (!hello.seeds.empty()) {
            known_[hello.machine_id] = {hello.incarnation, hello.seeds, ++count_};
        }
    }
    void set_has_own_seed(bool has_own_seed) { has_own_seed_ = has_own_seed; }
    // Returns has_moved().
    bool judge(const envelope::Hello& hello) {
        const auto found = known_.find(hello.machine_id);
        if (found != known_.end()) {
            Known& known = found->second;
            known.has_moved =
                known.incarnation != hello.incarnation && are_other_seeds(known.seeds, hello.seeds);
        }
        return has_moved(hello.machine_id);
    }
    bool has_moved(const std::string& machine) const {
        const auto found = known_.find(machine);
        return has_own_seed_ && found != known_.end() && found->second.has_moved;
    }

private:
    static constexpr std::size_t machines_max = 256;

    struct Known {
        std::uint64_t incarnation = 0;
        std::vector<std::uint64_t> seeds;
        std::uint64_t number = 0;  // the oldest one gives way
        bool has_moved = false;
    };

    std::map<std::string, Known> known_;
    std::uint64_t count_ = 0;
    bool has_own_seed_ = true;
};

}  // namespace jetway::router
