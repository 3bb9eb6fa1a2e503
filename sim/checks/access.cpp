#include "sim/checks/access.h"

#include "envelope/address.h"
#include "router/streams/message.h"
#include "sim/workloads/stream_programs.h"
#include "sim/world/topic_client.h"

namespace jetway::sim {

void Access::draw(base::Random& random, std::vector<std::string> services, Topology& topology,
                  router::Options& options) {
    services_ = std::move(services);
    protects_all_ = random.below(2) == 0;
    const std::size_t rogue = random.below(topology.machines.size() * 4 / 3);  // or none
    std::vector<std::string> providers;
    for (std::size_t i = 0; i < topology.machines.size(); ++i) {
        const std::string& name = topology.machines[i].name;
        if (i == rogue) {
            rogue_ = name;
            continue;
        }
        providers.push_back(name);
        if (random.below(4) != 0) {
            callers_.insert(name);
        }
    }
    envelope::AccessRules lax{.protects_all = protects_all_};
    options.access = lax;
    for (const std::string& service : services_) {
        lax.rules.push_back({service});
        options.access.rules.push_back(
            {service, std::vector(callers_.begin(), callers_.end()), providers});
    }
    if (!rogue_.empty()) {
        topology.machines[rogue].access = random.below(2) == 0 ? lax : envelope::AccessRules{};
    }
}

std::string Access::draw_shared(base::Random& random, std::vector<std::string> services,
                                const Topology& topology, std::string_view needs_role) {
    services_ = std::move(services);
    std::string callers;
    for (const Machine& machine : topology.machines) {
        if (random.below(6) != 0) {
            callers_.insert(machine.name);
            callers += machine.name + ", ";
        }
    }
    std::string entries;
    for (const std::string& service : services_) {
        entries.append("  ").append(service).append(": {call: [").append(callers);
        entries += service == needs_role ? "], offer: [\"role:gpu\"]}\n" : "]}\n";
    }
    return entries;
}

std::string Access::what() const {
    return std::string(protects_all_ ? ", end to end" : "") + (is_on() ? ", access rules" : "") +
           (rogue_.empty() ? "" : ", rogue " + rogue_);
}

bool Access::is_secret(std::string_view service, std::string_view caller) const {
    return (protects_all_ || has_rule(service)) && caller != rogue_;
}

// The rogue may call its own instances, since no other router sees that.
bool Access::forbids(std::string_view service, std::string_view caller,
                     std::string_view provider) const {
    return has_rule(service) &&
           (!rogue_.empty() && provider == rogue_ ? caller != rogue_ : !callers_.contains(caller));
}

bool Access::promises(std::string_view service, std::string_view caller,
                      std::string_view provider) const {
    return (caller != rogue_ || (!protects_all_ && !has_rule(service))) &&
           !forbids(service, caller, provider);
}

std::string Access::wrong_on_link(const envelope::Frame& frame, const Ledger& ledger) const {
    std::string what;
    if (frame.kind == envelope::Kind::stream) {
        const streams::Message message =
            streams::read_message(frame.body, nullptr).value_or(streams::Message{});
        const auto request = message.kind == streams::Message::Kind::open
                                 ? envelope::read_stream_request(message.bytes)
                                 : base::Error{};
        if (request ? request->service != "router" && is_secret(request->service, message.machine)
                    : StreamProgram::looks_secret(message.bytes)) {
            what = "a stream of " + std::string(message.machine);
        } else if (base::as_text(message.bytes).find(TopicClient::secret_mark) !=
                   std::string_view::npos) {
            what = "a topic's message from " + std::string(message.machine);
        }
    } else if (envelope::EnvelopeView view; frame.kind == envelope::Kind::envelope &&
                                            envelope::read_envelope(frame.body, view) == nullptr &&
                                            view.error.empty()) {
        const Ledger::Entry* answered = ledger.answered_by(view);
        const std::string_view destination =
            answered != nullptr ? answered->destination : view.destination;
        const envelope::Address from = envelope::split_address(view.source);
        // A client library answers in the name of the service that was asked.
        const bool is_secret_answer = answered == nullptr && view.is_answer() &&
                                      has_rule(from.service) && from.machine != rogue_;
        if (is_secret_answer ||
            is_secret(envelope::split_address(destination).service, from.machine)) {
            what = "an envelope from " + std::string(view.source) + " to " +
                   std::string(view.destination);
        }
    }
    return what.empty() ? what : what + " is protected, and has crossed a link in the open";
}

std::string Access::wrong_with_served(std::string_view service, const std::string& caller,
                                      const std::string& provider) const {
    return forbids(service, caller, provider)
               ? std::string(service) + " at " + provider + " has served " + caller +
                     ", although an access rule excludes one of them"
               : "";
}

}  // namespace jetway::sim
