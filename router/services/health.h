// Health: decides whether an instance may be chosen. It is told how requests and checks ended.
//
//                 `unhealthy` failures in a row, or its connection was refused
//   up            ───────────────────────────────────────────────────────────►  out
//   a check every ◄───────────────────────────────────────────────────────────  checks after 1 s,
//   `interval`                 `healthy` good checks in a row                   2 s, 4 s …
//
// An instance that nobody has used yet begins as out, and the first good check is enough.
//
// While the instance is up, requests and checks count alike, and each success ends a row of
// failures. While it is out, only checks count. After a failure the next check follows a second
// after the last one, so that a dead instance is out before the next `interval`.
//
// A probe is one run of the check. At next_deadline() a probe should begin, or the present one has
// failed because it took longer than `timeout`. The owner makes the probes, and reports how probes
// and requests ended.
#pragma once

#include "base/time.h"
#include "router/services/check.h"

namespace jetway::services {

class Health {
public:
    enum class Change { none, out, back };
    enum class Begins { up, out };

    // The first probe is due at `first`.
    Health(const Check& check, base::Instant first, Begins begins)
        : check_(check), up_(begins == Begins::up), was_up_(up_), due_(first) {}

    bool usable() const { return up_; }

    Change on_success(base::Instant now);  // a request was answered
    Change on_failure(base::Instant now);  // a request failed because of the instance
    Change on_refused(base::Instant now);  // its connection was refused: it doesn't run

    // True if a probe should begin. Then call begin_probe(), and call on_probe() when the probe has
    // ended. If no answer comes in time, on_deadline() ends the probe.
    bool probe_due(base::Instant now) const { return !probing_ && now >= due_; }
    void begin_probe(base::Instant now);
    // Call it when a probe has ended. It does nothing if on_deadline() has ended the probe before.
    Change on_probe(bool good, base::Instant now);
    Change on_deadline(base::Instant now);
    base::Instant next_deadline() const { return due_; }

    // Uses another check, from the next probe on. That one is due at once.
    void set_check(const Check& check);

private:
    Change failed(std::uint32_t row, base::Instant now);
    Change went_well();
    base::Duration soon() const;

    Check check_;
    bool up_;
    bool was_up_;  // at any time
    bool probing_ = false;
    std::uint32_t failures_ = 0;  // in a row
    std::uint32_t good_ = 0;      // good probes in a row, while out
    base::Duration backoff_{};    // between two probes while it is out and they fail
    base::Instant begun_{};       // the last probe
    base::Instant due_;
};

}  // namespace jetway::services
