// ServiceLags: the instances and machines of one service that don't keep up with their messages.
// LagWatch judges this machine's instances, and receipts tell of other machines. An entry expires,
// because the last flow to its machine may end before that machine has recovered.
#pragma once

#include <algorithm>
#include <map>
#include <string>

#include "base/time.h"
#include "envelope/flow.h"
#include "terminal/terminal.h"

namespace jetway::router {

using envelope::Lag;

class ServiceLags {
public:
    static constexpr base::Duration lifetime = std::chrono::seconds(3);

    bool any(base::Instant now) const { return now < until_; }
    Lag of(const std::string& machine, base::Instant now) const {
        return find(machines_, machine, now);
    }
    Lag of(terminal::TerminalId instance, base::Instant now) const {
        return find(here_, instance, now);
    }

    void set(const std::string& machine, Lag lag, base::Instant now) {
        put(machines_, machine, lag, now);
    }
    void set(terminal::TerminalId instance, Lag lag, base::Instant now) {
        put(here_, instance, lag, now);
    }

private:
    struct Entry {
        Lag lag = Lag::none;
        base::Instant until{};
    };

    template <typename Map, typename Key>
    static Lag find(const Map& all, const Key& key, base::Instant now) {
        const auto found = all.find(key);
        return found != all.end() && now < found->second.until ? found->second.lag : Lag::none;
    }
    template <typename Map, typename Key>
    void put(Map& all, const Key& key, Lag lag, base::Instant now) {
        if (!any(now)) {
            machines_.clear();
            here_.clear();
        }
        if (lag != Lag::none) {
            all[key] = {lag, until_ = now + lifetime};
        } else if (all.erase(key) > 0 && machines_.empty() && here_.empty()) {
            until_ = now;
        }
        if (now >= swept_at_ + lifetime) {
            swept_at_ = now;
            const auto is_old = [now](const auto& one) { return one.second.until <= now; };
            std::erase_if(machines_, is_old);
            std::erase_if(here_, is_old);
        }
    }

    std::map<std::string, Entry> machines_;  // that of the machine's best instance
    std::map<terminal::TerminalId, Entry> here_;
    base::Instant until_ = base::Instant::min();
    base::Instant swept_at_ = base::Instant::min();
};

}  // namespace jetway::router
