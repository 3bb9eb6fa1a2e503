// HeldWrites: makes the writes to a service's files wait while the router holds that service
// (docs/protocol.md, "Flow control").
//
// Promises: the writes for one destination go on in order. One fails with EAGAIN when its
// destination has made no progress for `progress_timeout`.
// Left to the files: counting the bytes of a waiting write for its owner.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/result.h"
#include "base/time.h"

namespace jetway::svc {

class HeldWrites {
public:
    static constexpr base::Duration progress_timeout = std::chrono::seconds(30);

    using GoOn = std::function<void(const base::Result<void>&)>;
    // The write is forgotten when this ends.
    using Ticket = std::shared_ptr<GoOn>;

    // Returns true, and counts the bytes, if a write needn't wait.
    bool admit(const std::string& destination, std::size_t bytes);
    // Call it only if admit() has refused. on_deadline() calls `go_on`.
    Ticket wait(const std::string& destination, std::size_t bytes, GoOn go_on, base::Instant now);

    void on_hold(const std::string& destination, std::size_t allowance, base::Instant now);
    void on_resume(const std::string& destination);
    void on_deadline(base::Instant now);
    base::Instant next_deadline() const;

private:
    struct Write {
        std::weak_ptr<GoOn> go_on;
        std::size_t bytes = 0;
        base::Instant since{};
    };
    struct Hold {
        bool is_over = false;
        std::int64_t allowance = 0;
        base::Instant progress_at{};
        std::deque<Write> writes;

        bool allows(std::size_t bytes) const;
        base::Instant due_at() const;
    };

    std::map<std::string, Hold> holds_;
};

}  // namespace jetway::svc
