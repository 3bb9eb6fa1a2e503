// PublisherSessions: remembers how far each publishing program has come, beyond the end of its
// connection. So the router takes each message once, and knows when some are lost.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>

#include "base/time.h"
#include "router/topics/kept_counts.h"

namespace jetway::router::topics {

class PublisherSessions {
public:
    using Key = std::pair<std::string, std::string>;  // the owner, and the client's session
    struct Session {
        std::uint64_t taken = 0;  // the client's number of its last message
        // Messages of this client may be lost behind each value up to this serial.
        std::uint64_t doubted_serial = 0;
        base::Instant forget_at = base::never;
    };
    // Longer than TCP and the libraries need to notice that a connection is dead.
    static constexpr base::Duration kept_for = std::chrono::minutes(10);

    bool has(const Key& key) const { return all_.contains(key); }
    // The session of a client without one isn't kept.
    std::shared_ptr<Session> open(const Key& key) {
        if (key.second.empty()) {
            return std::make_shared<Session>();
        }
        std::shared_ptr<Session>& session = all_[key];
        session = session ? session : std::make_shared<Session>();
        session->forget_at = base::never;
        return session;
    }
    void close(const Key& key, base::Instant now) {
        if (const auto found = all_.find(key); found != all_.end()) {
            found->second->forget_at = now + kept_for;
            closed_.emplace_back(now + kept_for, key);
        }
        while (!closed_.empty() && (closed_.front().first <= now || closed_.size() > closed_max)) {
            if (const auto old = all_.find(closed_.front().second);
                old != all_.end() && old->second->forget_at == closed_.front().first) {
                all_.erase(old);
            }
            closed_.pop_front();
        }
    }

    void save(Handover& to) const {
        for (const auto& [key, session] : all_) {
            to.sessions.emplace_back(key.first, key.second, session->taken,
                                     session->doubted_serial);
        }
    }
    void restore(const Handover& from, base::Instant now) {
        for (const auto& [owner, name, taken, doubted_serial] : from.sessions) {
            *open({owner, name}) = {taken, doubted_serial};
            close({owner, name}, now);
        }
    }

private:
    static constexpr std::size_t closed_max = 16'384;

    std::map<Key, std::shared_ptr<Session>> all_;
    std::deque<std::pair<base::Instant, Key>> closed_;
};

}  // namespace jetway::router::topics
