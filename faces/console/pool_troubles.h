// PoolTroubles: finds broken workers, and what jobs wait for, in the routers' answers to `pools`.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "envelope/json.h"

namespace jetway::console {

class PoolTroubles {
public:
    struct Trouble {
        std::string what;  // a sentence, without a full stop
        bool is_serious = true;
    };

    void add(const envelope::Json& answer);
    // True if this row of `workers` fails its jobs while another worker succeeds.
    bool is_broken(const envelope::Json& worker) const;
    // Call it for each answer, once all have been added.
    std::vector<Trouble> of(const std::string& machine, const envelope::Json& answer) const;

private:
    std::map<std::string, std::uint64_t> last_success_ms_;  // by pool
};

}  // namespace jetway::console
