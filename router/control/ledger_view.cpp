// The answer to `ledger`: how many envelopes came in and went out, by link, terminal and service.
#include <nlohmann/json.hpp>

#include "router/control/answers.h"
#include "router/links/traffic.h"

namespace jetway::router {

using Json = nlohmann::ordered_json;

namespace {

Json refusals(const Refusals& refused) {
    Json object = Json::object();
    for (std::size_t i = 0; i < refused.size(); ++i) {
        if (refused[i] > 0) {
            object[std::string(refusal_codes[i])] = refused[i];
        }
    }
    return object;
}

void add_link(Rows& links, const RouterState& router, const Neighbour& neighbour) {
    const terminal::LinkSession& session = neighbour.session;
    const Connection* carrier = router.connections.find(neighbour.terminal);
    const Traffic::Link* counts = router.traffic.find_link(neighbour.machine);
    links.add("machineId", neighbour.machine, "terminal", neighbour.name, "session",
              session_text(session.id()), "sent", neighbour.forwarded, "acknowledged",
              neighbour.acknowledged_envelopes(), "takenBack", neighbour.taken_back, "received",
              neighbour.envelopes_in, "queuedBytes",
              (carrier != nullptr ? carrier->terminal.output().size() : 0) +
                  neighbour.fair_queue.unsent_bytes(),
              "streams",
              packed(streams_json(counts != nullptr ? counts->streams : StreamCounters{})));
}

// A row for each service that is attached here, or for which envelopes are pending or were lost.
Rows service_rows(const RouterState& router) {
    struct Sums {
        std::size_t instances = 0;
        std::uint64_t delivered = 0;
        std::uint64_t sent = 0;
        std::size_t queued_bytes = 0;
        const Refusals* refused = nullptr;
        std::uint64_t pending = 0;
        Backlogs::Results results;
    };
    std::map<std::string_view, Sums> services;
    for (const auto& [name, instances] : router.attachments.instances()) {
        Sums& sums = services[name];
        for (const services::Instance& instance : instances) {
            if (const Connection* connection = router.connections.find(instance.client)) {
                ++sums.instances;
                sums.delivered += connection->forwarding.envelopes_out;
                sums.sent += connection->forwarding.envelopes_in;
                sums.queued_bytes += connection->terminal.output().size();
            }
        }
    }
    router.connections.for_each([&](const Connection& connection) {
        for (const auto& [name, backlog] : connection.forwarding.backlog.names) {
            services[name].pending += backlog.pending.count;
        }
    });
    for (const auto& [name, refused] : router.forwarding.refuser.record().by_service()) {
        services[name].refused = &refused;
    }
    for (const auto& [name, results] : router.forwarding.backlogs.results()) {
        if (services.contains(name) || results.discarded + results.failed > 0) {
            services[name].results = results;
        }
    }
    Rows rows;
    for (const auto& [name, sums] : services) {
        rows.add("name", name, "instances", sums.instances, "delivered", sums.delivered, "sent",
                 sums.sent, "queuedBytes", sums.queued_bytes, "refused",
                 packed(sums.refused != nullptr ? refusals(*sums.refused) : Json::object()),
                 "pending", sums.pending, "handled", sums.results.handled(), "failed",
                 sums.results.failed, "discarded", sums.results.discarded);
    }
    return rows;
}

}  // namespace

Answer answer_ledger(const RouterState& router, const ControlRequest& /*request*/) {
    const Counters& counters = router.forwarding.counters;
    Counters::Gone gone = counters.gone;
    for (const LinkId id : router.neighbours.without_routes()) {
        gone.received += router.neighbours.find(id)->envelopes_in;
        gone.sent += router.neighbours.find(id)->forwarded;
    }
    Json answer = router.begin("jetway.ledger/1");
    answer["incarnation"] = router.options.incarnation;
    answer["counters"] = {
        {"received", counters.received},      {"originated", counters.originated},
        {"returned", counters.returned},      {"forwarded", counters.forwarded},
        {"delivered", counters.delivered},    {"refused", refusals(counters.refused)},
        {"handedOver", counters.handed_over}, {"waiting", router.forwarding.waiting()}};
    answer["taken"] = counters.by_router;
    answer["reflected"] = counters.by_loopback;
    answer["gone"] = {
        {"received", gone.received}, {"sent", gone.sent}, {"delivered", gone.delivered}};
    answer["streams"] = streams_json(router.traffic.streams());
    Rows links;
    Rows terminals;
    router.connections.for_each([&](const Connection& connection) {
        const terminal::Terminal& terminal = connection.terminal;
        if (!terminal.is_router()) {
            terminals.add("name", terminal.name(), "delivered", connection.forwarding.envelopes_out,
                          "sent", connection.forwarding.envelopes_in, "queuedBytes",
                          terminal.output().size());
        }
    });
    router.neighbours.for_each(
        [&](const Neighbour& neighbour) { add_link(links, router, neighbour); });
    const Rows services = service_rows(router);
    return packed(answer, {{"links", &links}, {"terminals", &terminals}, {"services", &services}});
}

}  // namespace jetway::router
