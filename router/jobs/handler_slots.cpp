#include "router/jobs/handler_slots.h"

#include <algorithm>

namespace jetway::router {

namespace {

// A handler is idle for at most about a tenth of its time.
constexpr std::uint32_t immediate_questions = 3;
constexpr int question_delay_divisor = 10;
constexpr base::Duration question_delay_min = std::chrono::milliseconds(1);
constexpr base::Duration question_delay_max = std::chrono::milliseconds(100);

}  // namespace

// A client across a network would lose a round trip for each outcome, so it gets them as they come.
bool HandlerSlots::take(const Connection& client, const ServiceEntry& service,
                        base::Instant& retry_at, base::Instant now) {
    const auto offer = std::ranges::find(service.offers, client.terminal.id(), &Offer::here);
    if (client.session.empty() || client.arrival.by != Entry::local_listener ||
        offer == service.offers.end()) {
        return true;
    }
    const ClientWork& work = client.forwarding.work;
    Use& use = clients_[client.terminal.id()][service.name];
    if (const std::optional<std::uint64_t> jobs = work.jobs_of(service.name, use.delivered)) {
        // If the service has other senders, too, it may never be idle. Its progress then counts.
        const std::uint64_t progress =
            work.finished() - std::exchange(use.finished, work.finished());
        use.outcomes =
            *jobs <= use.outcomes ? *jobs : use.outcomes - std::min(use.outcomes, progress);
    }
    if (use.outcomes < offer->slots) {
        use = {use.outcomes + 1, work.delivered() + 1, use.finished, 0, now, now};
        return true;
    }
    if (!work.is_asked() && now >= use.ask_at) {
        use.delivered =
            std::min(use.delivered, work.delivered());  // the outcome may have been refused
        peers_.outlet().ask_for_work(client.terminal.id(), now);
        if (++use.questions >= immediate_questions) {
            use.ask_at = now + std::clamp((now - use.delivered_at) / question_delay_divisor,
                                          question_delay_min, question_delay_max);
        }
    } else if (!work.is_asked()) {
        retry_at = std::min(retry_at, use.ask_at);
    }
    return false;
}

}  // namespace jetway::router
