// PoolTroubles: finds broken workers, and what jobs wait for, in the routers' answers to `pools`.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "envelope/json.h"

namespace jetway::console {

// "encode.py, pid 4711" for a row of `workers`, as far as its router knows.
std::string program_text(const envelope::Json& worker);

class PoolTroubles {
public:
    struct Trouble {
        std::string what;  // a sentence, without a full stop
        bool is_serious = true;
        std::string worker{};  // as in Finding
    };

    void add(const envelope::Json& answer);
    // True if this row of `workers` fails its jobs while another worker succeeds.
    bool is_broken(const envelope::Json& worker) const;
    // Call it for each answer, once all have been added.
    std::vector<Trouble> of(const std::string& machine, const envelope::Json& answer) const;

private:
    struct Jobs {
        std::uint64_t finished = 0;
        std::uint64_t failed = 0;
    };

    bool rejects_all(const envelope::Json& worker) const;

    std::map<std::string, Jobs> jobs_;                      // by pool
    std::map<std::string, std::uint64_t> last_success_ms_;  // by pool
};

}  // namespace jetway::console
