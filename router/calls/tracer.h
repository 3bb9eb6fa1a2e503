// Tracer: decides which envelopes and streams start a trace, and keeps this router's spans until
// the daemon exports them (docs/admin.md).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>
#include <unordered_map>

#include "base/random.h"
#include "protocols/tracing/options.h"
#include "protocols/tracing/span.h"
#include "router/connections/connection.h"

namespace jetway::router {

class Tracer {
public:
    static constexpr std::size_t open_spans_max = 1'024;

    // `options` is borrowed.
    explicit Tracer(const tracing::Options& options) : options_(options) {}

    void seed(base::Random random) { random_ = base::Random(~random.next()); }
    // A clock that runs during a turn.
    void set_clock(std::function<base::Instant()> clock) { clock_ = std::move(clock); }
    bool is_on() const { return options_.is_on(); }

    // Chooses the connection's next sampled envelope in advance, so that the others cost nothing.
    void choose_next(ForwardingState& sender, base::Instant now);
    // The same decision for one stream.
    bool samples() { return random_.below(tracing::million) < options_.sampled_per_million; }
    // Empty above tracing.max_rate.
    tracing::SpanIds start_trace(base::Instant now);
    // Empty if `traceparent` isn't sampled.
    tracing::SpanIds continue_trace(std::string_view traceparent);

    void end(const tracing::Span& span, base::Instant now) {
        queue_.add(span, clock_ ? clock_() : now);
    }
    // The span of a request lasts until its answer. `request`: the hash of its RequestKey.
    struct Open {
        tracing::Span span;
        base::Instant expires;
        bool has_timeout = false;  // else a missing answer is no error
    };
    void end_at_answer(std::uint64_t request, Open open, base::Instant now);
    bool awaits_answer(std::uint64_t request) const {
        return !open_.empty() && open_.contains(request);
    }
    // `error_code` is empty for a good answer.
    void on_answer(std::uint64_t request, std::string_view error_code, std::string_view message,
                   base::Instant now);
    // Call it before each export.
    void end_unanswered(base::Instant now);

    tracing::SpanQueue& queue() { return queue_; }
    const tracing::SpanQueue& queue() const { return queue_; }

private:
    std::uint64_t new_id();

    const tracing::Options& options_;
    base::Random random_{0};
    RateLimit started_;
    std::function<base::Instant()> clock_;
    std::unordered_map<std::uint64_t, Open> open_;
    tracing::SpanQueue queue_;
};

}  // namespace jetway::router
