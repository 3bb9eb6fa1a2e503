// The part of Forwarder that saves the waiting envelopes of a router that stops.
#include "envelope/work.h"
#include "router/forwarding/forwarder.h"

namespace jetway::router {

std::deque<WaitingQueue::Entry> Forwarder::take_waiting_if(const WaitingQueue::Filter& is_wanted) {
    std::deque<WaitingQueue::Entry> all = calls_.pools().take_if(is_wanted);
    std::ranges::move(flow_.take_if(is_wanted), std::back_inserter(all));
    std::ranges::move(waiting_.take_if(is_wanted), std::back_inserter(all));
    return all;
}

bool Forwarder::hand_back(base::Instant now) {
    bool has_more = false;
    std::map<TerminalId, std::size_t> planned;  // bytes
    const auto goes_back = [&](const WaitingQueue::Entry& entry) {
        const Connection* client = connections_.find(entry.transit.from);
        if (client == nullptr || !client->is_handed_over || !client->terminal.up() ||
            (entry.transit.flags & envelope::flag::possible_duplicate) != 0 ||
            entry.view().destination.ends_with('*')) {
            return false;
        }
        std::size_t& bytes = planned[entry.transit.from];
        if (bytes + client->terminal.output().size() > options_.terminal.low_mark()) {
            has_more = true;
            return false;
        }
        bytes += entry.body->size();
        return true;
    };
    for (WaitingQueue::Entry& entry : take_waiting_if(goes_back)) {
        Transit& transit = entry.ready(now);
        Connection& client = *connections_.find(transit.from);
        base::Bytes body;
        envelope::append_return(body, transit.body, transit.view, client.address);
        client.terminal.send_control(envelope::Kind::returned, body, now);
        connections_.list_for_write(client);
        transit.needs_no_error = true;
        refuse_job(transit, Refusal::no_instance, "its sender has got it back", now);
    }
    return has_more;
}

std::vector<LeftEnvelope> Forwarder::take_left_behind(base::Instant now) {
    const auto is_left_behind = [&](const WaitingQueue::Entry& entry) {
        const Connection* sender = connections_.find(entry.transit.from);
        const envelope::EnvelopeView view = entry.view();
        const bool has_ended = sender == nullptr || !sender->terminal.up();
        return entry.transit.trust == Trust::local && entry.transit.origin == Origin::service &&
               !view.destination.ends_with('*') &&
               (has_ended ? !view.reply_to.empty() || view.timeout_at == 0
                          : !view.reply_to.empty() && !sender->is_handed_over);
    };
    std::vector<LeftEnvelope> left;
    for (WaitingQueue::Entry& entry : take_waiting_if(is_left_behind)) {
        Transit& transit = entry.ready(now);
        const envelope::EnvelopeView& view = transit.view;
        const std::string service(envelope::split_address(view.destination).service);
        const bool is_watched =
            !view.reply_to.empty() && !view.is_answer() &&
            calls_.pools().ask_to_watch(
                {.source = std::string(view.source),
                 .answer_to = std::string(view.reply_to),
                 .id = {view.id.begin(), view.id.end()},
                 .service = service,
                 .is_protected = transit.is_protected || options_.access.protects(service)},
                now);
        left.push_back({.body = std::string(base::as_text(transit.body)),
                        .flags = transit.flags,
                        .is_protected = transit.is_protected,
                        .is_watched = is_watched});
        transit.needs_no_error = true;
        refuse_job(transit, Refusal::no_instance, "the next router takes it over", now);
    }
    return left;
}

// It waits until this router knows its destination, and is then bound anew.
void Forwarder::restore(const LeftEnvelope& envelope, base::Instant now) {
    ++counters_.originated;
    Transit transit;
    transit.flags = envelope.flags & envelope::flag::possible_duplicate;
    transit.hops = options_.hop_limit;
    transit.body = base::as_bytes(envelope.body);
    transit.arrived = now;
    transit.expires = now + Returning::patience;
    transit.is_protected = envelope.is_protected;
    waiting_.restore(transit, now);
}

}  // namespace jetway::router
