// The destinations that the router has put on HOLD (docs/protocol.md, "Flow control").
#pragma once

#include <map>
#include <string>

#include "jetway/detail/call.h"

namespace jetway::detail {

class Holds {
public:
    struct Hold {
        std::int64_t allowance = 0;  // bytes that may be sent in spite of it
        Time progress_at{};
        bool has_waiting = false;

        // Half is enough, so that the room of one envelope always lets the next one go.
        bool take(std::size_t bytes) {
            has_waiting = 2 * allowance < static_cast<std::int64_t>(bytes);
            allowance -= has_waiting ? 0 : static_cast<std::int64_t>(bytes);
            return !has_waiting;
        }
    };

    void hold(const std::string& destination, std::uint32_t allowance, Time now) {
        Hold& one = all_[destination];
        one.allowance += allowance;
        one.progress_at = progress_at_ = now;
    }
    void resume(const std::string& destination, Time now) {
        all_.erase(destination);
        progress_at_ = now;
    }
    void clear() { all_.clear(); }

    bool empty() const { return all_.empty(); }
    bool has(const std::string& destination) const { return all_.count(destination) != 0; }
    Hold* find(const std::string& destination) {
        const auto found = all_.find(destination);
        return found != all_.end() ? &found->second : nullptr;
    }
    // Without a hold, it is the latest progress of any destination, since this one's may just have ended.
    Time progress_at(const std::string& destination) const {
        const auto found = all_.find(destination);
        return found != all_.end() ? found->second.progress_at : progress_at_;
    }
    // A library always reads its answers. So this caller is frozen, and must not stop the service.
    bool is_stalled_caller(const std::string& destination, Time now) const {
        return has(destination) && destination.rfind("client-", 0) == 0 &&
               now >= progress_at(destination) + std::chrono::seconds(3);
    }

private:
    std::map<std::string, Hold> all_;
    Time progress_at_ = Time::min();
};

}  // namespace jetway::detail
