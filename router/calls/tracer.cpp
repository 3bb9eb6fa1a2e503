#include "router/calls/tracer.h"

#include <cmath>

namespace jetway::router {

// The gaps between samples have a geometric distribution.
void Tracer::choose_next(ForwardingState& sender, base::Instant now) {
    if (!is_on() || options_.sampled_per_million == 0) {
        sender.next_sampled = UINT64_MAX;
        return;
    }
    const double share = static_cast<double>(options_.sampled_per_million) / tracing::million;
    const double uniform = static_cast<double>(random_.next() >> 11U) * 0x1p-53;
    const double skipped = share < 1 ? std::log(1 - uniform) / std::log(1 - share) : 0;
    // A chosen envelope leaves the shortcut, which is wasted while no trace may start.
    const double stretch = started_.is_used_up(options_.max_rate, now) ? 8 : 1;
    sender.next_sampled = sender.envelopes_in + 1 + static_cast<std::uint64_t>(stretch * skipped);
}

std::uint64_t Tracer::new_id() {
    return std::max<std::uint64_t>(1, random_.next());
}

tracing::SpanIds Tracer::start_trace(base::Instant now) {
    if (!started_.allow(options_.max_rate, now)) {
        return {};
    }
    return {.own = {new_id(), new_id(), new_id()}};
}

tracing::SpanIds Tracer::continue_trace(std::string_view traceparent) {
    const std::optional<tracing::Context> parent = tracing::read_sampled(traceparent);
    if (!parent) {
        return {};
    }
    return {.own = {parent->trace_high, parent->trace_low, new_id()}, .parent = parent->span};
}

void Tracer::end_at_answer(std::uint64_t request, Open open, base::Instant now) {
    if (open_.size() >= open_spans_max || open_.contains(request)) {
        return end(open.span, now);
    }
    open_.emplace(request, std::move(open));
}

void Tracer::on_answer(std::uint64_t request, std::string_view error_code, std::string_view message,
                       base::Instant now) {
    const auto found = open_.find(request);
    if (found == open_.end()) {
        return;
    }
    if (found->second.has_timeout && now >= found->second.expires) {
        found->second.span.fail("timeout", "the service answered too late");
    } else if (!error_code.empty()) {
        found->second.span.fail(error_code, message);
    }
    end(found->second.span, now);
    open_.erase(found);
}

void Tracer::end_unanswered(base::Instant now) {
    for (auto one = open_.begin(); one != open_.end();) {
        Open& open = one->second;
        if (now < open.expires) {
            ++one;
            continue;
        }
        if (open.has_timeout) {
            open.span.fail("timeout", "the service didn't answer in time");
        }
        queue_.add(open.span, open.has_timeout ? open.expires : open.span.start());
        one = open_.erase(one);
    }
}

}  // namespace jetway::router
