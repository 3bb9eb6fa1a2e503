// LimitLog: counts how often a limit has refused somebody, and reports who it was. Reports about
// the same limit and owner come at most once a minute.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/cause.h"
#include "base/failure_log.h"

namespace jetway::router {

// The event `limit reached`. `why` is a sentence that says who has reached the limit and what to
// do. `jetway doctor` shows it as it is.
inline base::Report limit_reached(const std::string& limit, const std::string& who,
                                  const std::string& why, const base::Cause& cause = {}) {
    return {base::Report::Level::warning, base::event::limit_reached,
            cause.after({{"limit", limit}, {"who", who}, {"why", why}})};
}

class LimitLog {
public:
    void note(const std::string& limit, const std::string& owner, const std::string& why,
              base::Instant now, std::vector<base::Report>& reports,
              const base::Cause& cause = {}) {
        ++counts_[limit];
        if (auto report =
                log_.note(limit + ' ' + owner, limit_reached(limit, owner, why, cause), now)) {
            reports.push_back(std::move(*report));
        }
    }
    const std::map<std::string, std::uint64_t>& counts() const { return counts_; }

private:
    std::map<std::string, std::uint64_t> counts_;
    base::FailureLog log_;
};

}  // namespace jetway::router
