#include "router/stream_ends/call_tickets.h"

#include "envelope/call.h"

namespace jetway::router {

std::string CallTickets::issue(std::string_view destination, const std::string& owner,
                               std::string_view secret, bool can_retry, base::Instant now) {
    const std::string_view named = envelope::split_address(destination).service;
    const ServiceEntry* service = table_.service(named);
    // A capability or a rule can lead to a protected service.
    const bool may_lead_elsewhere =
        named.starts_with('?') || (service != nullptr && !service->policy->rules.empty());
    const envelope::Ticket ticket{.is_protected = options_.access.protects(named) ||
                                                  (may_lead_elsewhere && !options_.access.empty()),
                                  .secret = secret,
                                  .service = envelope::valid_name(named) ? named : "call",
                                  .machine = options_.machine};
    auto& [text, waiting] = *waiting_.emplace(ticket.text(), Waiting{owner, can_retry}).first;
    deadlines_.set(text, waiting.expires, now + lifetime);
    return text;
}

std::optional<std::string> CallTickets::take(const std::string& ticket) {
    const auto node = waiting_.extract(ticket);
    if (node.empty()) {
        return std::nullopt;
    }
    deadlines_.set(node.key(), node.mapped().expires, base::never);
    return std::move(node.mapped().owner);
}

std::vector<std::string> CallTickets::retryable() const {
    std::vector<std::string> tickets;
    for (const auto& [ticket, waiting] : waiting_) {
        if (waiting.can_retry) {
            tickets.push_back(ticket);
        }
    }
    return tickets;
}

}  // namespace jetway::router
