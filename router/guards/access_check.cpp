#include "router/guards/access_check.h"

#include "envelope/direct.h"

namespace jetway::router {

namespace {

std::string_view target_of(const Destination& to) {
    return to.service != nullptr ? std::string_view(to.service->name) : to.address.service;
}

// Confinement knows who has asked, but not where a rule or a capability leads.
Refused why_not_address(const envelope::AccessRules& access, const Destination& to,
                        std::string_view sender, bool is_answer) {
    const std::string_view target = target_of(to);
    return is_answer && (to.service == nullptr || target == to.address.service)
               ? access.why_not_answer(target, sender)
               : access.why_not_call(target, sender);
}

// Any member can announce a policy whose rules lead to another service. So the machine must be one
// that may offer the service that the caller has named, too.
Refused why_not_provider(const envelope::AccessRules& access, std::string_view named,
                         std::string_view target, std::string_view machine) {
    const Refused why = access.why_not_offer(named, machine);
    return why || target == named ? why : access.why_not_offer(target, machine);
}

}  // namespace

Refused why_not_reach(const Options& options, const Destination& to, std::string_view machine,
                      bool is_answer) {
    if (Refused why = why_not_address(options.access, to, options.machine, is_answer)) {
        return why;
    }
    if (machine.empty() && !to.address.everywhere()) {
        machine = to.address.machine;
    }
    return machine.empty()
               ? std::nullopt
               : why_not_provider(options.access, to.address.service, target_of(to), machine);
}

std::string_view AccessCheck::sender_of(const Transit& transit) const {
    return transit.trust == Trust::local ? std::string_view(options_.machine)
                                         : envelope::split_address(transit.view.source).machine;
}

// A service may always get the answers to its own requests.
Refused AccessCheck::why_not_answer_to(std::string_view address, std::string_view sender) const {
    const envelope::Address to = envelope::split_address(address);
    if (to.machine == sender && options_.access.may_offer(to.service, sender)) {
        return std::nullopt;
    }
    return options_.access.why_not_call(to.service, sender);
}

bool AccessCheck::may_answer(const Transit& transit, std::string_view address) const {
    return transit.trust == Trust::link
               ? options_.access.find(envelope::split_address(address).service) == nullptr
               : !why_not_answer_to(address, sender_of(transit));
}

bool AccessCheck::may_fail(const Transit& notice, std::string_view answer_to,
                           base::ByteView id) const {
    const envelope::Address to = envelope::split_address(answer_to);
    if (!to.service.starts_with(envelope::client_prefix)) {
        return may_answer(notice, answer_to);
    }
    const Connection* client =
        to.machine == options_.machine ? connections_.find_client(to.service) : nullptr;
    if (client == nullptr) {
        return false;
    }
    const ProtectedCalls::Call* call = calls_.find(*client, id);
    return call == nullptr ||
           (notice.trust == Trust::tunnel &&
            !why_not_provider(options_.access, call->named, call->target, sender_of(notice)));
}

bool AccessCheck::is_from_former_provider(const Transit& answer, const Decision& decision) const {
    const Connection* client = connections_.find(decision.terminal);
    if (client == nullptr || answer.view.in_reply_to.empty() || answer.trust == Trust::link ||
        answer.origin == Origin::self) {
        return false;
    }
    const ProtectedCalls::Call* call = calls_.find(*client, answer.view.in_reply_to);
    return call != nullptr && call->machine == sender_of(answer) &&
           why_not_provider(options_.access, call->named, call->target, call->machine);
}

Refused AccessCheck::why_not_send(const Transit& transit, const Destination& to,
                                  const Decision& decision) const {
    const envelope::AccessRules& access = options_.access;
    const envelope::EnvelopeView& view = transit.view;
    const std::string_view sender = sender_of(transit);
    const std::string_view source = envelope::split_address(view.source).service;
    if (const Refused why = why_not_answer_to(view.reply_to, sender)) {
        return about_reply_to(*why);
    }
    if (transit.trust == Trust::tunnel) {
        const Refused why = why_not_address(access, to, sender, view.is_answer());
        return why ? why : access.why_not_offer(source, sender);
    }
    if (source == "router" && !view.error.empty() && to.address.machine == options_.machine) {
        return std::nullopt;  // a service hears what became of its own envelopes
    }
    return why_not_reach(options_, to,
                         decision.machine != nullptr ? decision.machine->name : std::string_view(),
                         view.is_answer());
}

Refused AccessCheck::check(Transit& transit, const Destination& to, const Decision& decision) {
    const envelope::EnvelopeView& view = transit.view;
    // A dry trace carries no data and isn't delivered. It takes the links, to show the path.
    if (transit.dry()) {
        transit.is_protected |= options_.access.is_confined && transit.trust == Trust::local;
        return transit.trust == Trust::link ? std::nullopt : why_not_send(transit, to, decision);
    }
    // These notices measure and flush the routed path, and a tunnel may cross the direct link.
    if (envelope::is_direct_notice(view) && transit.trust != Trust::tunnel) {
        transit.is_protected = false;
        return std::nullopt;
    }
    // Only then can the other router trust `source`.
    if (options_.access.state_readers && transit.trust == Trust::local &&
        to.address.service == "router" && !view.is_answer()) {
        transit.is_protected = true;
    }
    const Refused why = apply_rules(transit, to, decision);
    return why ? why : follow_call(transit, to, decision);
}

Refused AccessCheck::apply_rules(Transit& transit, const Destination& to,
                                 const Decision& decision) const {
    const envelope::EnvelopeView& view = transit.view;
    for (const std::string_view service :
         {target_of(to), to.address.service, envelope::split_address(view.source).service,
          envelope::split_address(view.reply_to).service}) {
        if (!transit.is_protected && options_.access.protects(service)) {
            if (transit.trust == Trust::link) {
                return envelope::needs_tunnel(service, options_.machine);
            }
            transit.is_protected = true;
        }
    }
    return transit.is_protected ? why_not_send(transit, to, decision) : std::nullopt;
}

Refused AccessCheck::follow_call(const Transit& transit, const Destination& to,
                                 const Decision& decision) {
    const envelope::EnvelopeView& view = transit.view;
    if (!view.is_answer()) {
        note_request(transit, to, decision);
        return std::nullopt;
    }
    const Connection* client = connections_.find(decision.terminal);
    return client != nullptr && client->forwarding.has_called_protected && !view.in_reply_to.empty()
               ? check_answer(transit, *client)
               : std::nullopt;
}

void AccessCheck::note_request(const Transit& transit, const Destination& to,
                               const Decision& decision) {
    const envelope::EnvelopeView& view = transit.view;
    if (transit.is_protected && decision.outcome != Decision::Outcome::forwarded &&
        envelope::split_address(view.answer_to()).machine != options_.machine) {
        Connection* service = connections_.find(decision.terminal);
        (service != nullptr ? service->forwarding.protected_callers : own_callers_)
            .add(view.answer_to());
    }
    Connection* client = transit.trust == Trust::local ? connections_.find(transit.from) : nullptr;
    if (client == nullptr || view.id.empty() || view.answer_to() != client->address) {
        return;
    }
    if (options_.access.find(to.address.service) != nullptr ||
        options_.access.find(target_of(to)) != nullptr) {
        client->forwarding.has_called_protected = true;
        const bool has_one_taker = decision.machine != nullptr && !to.address.everywhere() &&
                                   transit.job.role == JobRole::none;
        calls_.add(*client, view.id,
                   {.named = std::string(to.address.service),
                    .target = std::string(target_of(to)),
                    .has_many_answers = to.address.everywhere(),
                    .is_traced = transit.traced(),
                    .machine = has_one_taker ? decision.machine->name : std::string()});
    } else if (client->forwarding.has_called_protected) {
        calls_.erase(*client, view.id);  // the id is used again
    }
}

// Anybody can make `echo`, or another service that reflects data, answer to any address with any
// id. So it isn't enough that an answer comes from the right machine.
Refused AccessCheck::check_answer(const Transit& transit, const Connection& client) {
    const envelope::EnvelopeView& view = transit.view;
    const ProtectedCalls::Call* call = calls_.find(client, view.in_reply_to);
    if (call == nullptr) {
        return std::nullopt;
    }
    const envelope::Address source = envelope::split_address(view.source);
    const bool is_error = !view.error.empty();
    const bool is_report = source.service == "router" && !is_error;
    const bool is_service = source.service == call->target ||
                            source.service.starts_with(envelope::client_prefix) ||
                            options_.access.find(source.service) != nullptr;
    const bool is_provider =
        !why_not_provider(options_.access, call->named, call->target, source.machine);
    const bool is_from_this_router =
        transit.trust == Trust::local && transit.from == 0 && (is_error || is_report);
    if (transit.trust == Trust::link || !(is_provider || is_from_this_router) ||
        !(is_report ? call->is_traced : is_service || is_error)) {
        return "only `" + call->target + "` itself may answer this request, through a tunnel";
    }
    if (!is_report && !call->has_many_answers) {
        calls_.erase(client, view.in_reply_to);
    }
    return std::nullopt;
}

}  // namespace jetway::router
