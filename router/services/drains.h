// Drains: the services, or the whole router, that are being taken out of use.
//
// A draining service is announced as `draining`, and routers no longer choose it. Envelopes that
// name this machine, or were bound to it before, are still delivered. An instance is drained when
// nothing is queued for it and it has neither sent nor received anything for the quiet time. Only
// the service knows whether it still owes an answer, so we have to wait.
//
//   in use ──begin──► draining ──every instance is quiet or gone──► drained
//    ▲  ▲                │                                             │
//    │  └──────undo──────┘                                             │
//    └───────────────── a client attaches the service again ───────────┘
//
// Draining the whole router also drains services that attach later, and stops transit of envelopes
// between other routers. It lasts until it is undone.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/time.h"

namespace jetway::services {

class Drains {
public:
    struct Drain {
        base::Instant since{};
        base::Duration quiet{};
        bool ending = false;  // the router stops afterwards: drained services stay attached
        bool done = false;
        bool is_restored = false;  // it began before this router started
        base::Instant done_at{};
        bool serves_locally = false;  // only other machines stop choosing the services
        std::optional<base::Duration> idle_timeout{};  // closes connections that are idle so long
        bool keeps_relaying = false;                   // for machines that have no other path
    };

    void begin(const std::string& service, base::Duration quiet, base::Instant now) {
        services_.insert_or_assign(service, Drain{.since = now, .quiet = quiet});
    }
    void begin_all(base::Duration quiet, bool ending, base::Instant now) {
        all_ = Drain{.since = now,
                     .quiet = quiet,
                     .ending = ending,
                     .serves_locally = ending && !all_,
                     .keeps_relaying = keeps_relaying()};
    }
    // Both return false if nothing was draining.
    bool undo(std::string_view service);
    bool undo_all();

    // The drain that applies to a service, or nullptr if the service is in use.
    const Drain* of(std::string_view service) const;
    // After how long a drain closes the idle connections of a service, if one does.
    std::optional<base::Duration> idle_timeout(std::string_view service) const;
    Drain* all() { return all_ ? &*all_ : nullptr; }
    const Drain* all() const { return all_ ? &*all_ : nullptr; }
    bool is_ending() const { return all_ && all_->ending; }
    bool keeps_relaying() const { return all_ && all_->keeps_relaying; }
    bool stops_transit() const { return is_ending() || (all_ && !all_->keeps_relaying); }
    // Drains of single services, finished ones included.
    std::map<std::string, Drain, std::less<>>& services() { return services_; }
    const std::map<std::string, Drain, std::less<>>& services() const { return services_; }

    // True if any drain is unfinished.
    bool active() const;
    // Drops the drains of single services that were done before then.
    void forget_finished(base::Instant before);

private:
    std::map<std::string, Drain, std::less<>> services_;
    std::optional<Drain> all_;
};

}  // namespace jetway::services
