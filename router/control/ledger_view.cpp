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

// A row for each service that is attached here, or whose account has more than successes.
Json service_rows(const RouterState& router) {
    struct Sums {
        std::size_t instances = 0;
        std::size_t queued_bytes = 0;
        std::uint64_t pending = 0;
        ServiceMeter meter{};
        Json account{};
    };
    std::map<std::string, Sums> services;
    for (const auto& [name, instances] : router.attachments.instances()) {
        Sums& sums = services[name];
        for (const services::Instance& instance : instances) {
            if (const Connection* connection = router.connections.find(instance.client)) {
                ++sums.instances;
                sums.queued_bytes += connection->terminal.output().size();
            }
        }
    }
    router.connections.for_each([&](const Connection& connection) {
        for (const auto& [name, backlog] : connection.forwarding.backlog.names) {
            services[name].pending += backlog.pending.count;
        }
    });
    for_each_account(router, [&](const ServiceMeter& meter, Json account) {
        const std::string name = account["name"];
        if (services.contains(name) || name == ServiceMeters::others || account["waiting"] != 0 ||
            meter.discarded > 0 || meter.last_error_at != base::never) {
            services[name].meter = meter;
            services[name].account = std::move(account);
        }
    });
    Json rows = Json::array();
    for (const auto& [name, sums] : services) {
        const ServiceMeter& meter = sums.meter;
        rows.push_back({{"name", name},
                        {"instances", sums.instances},
                        {"delivered", meter.delivered},
                        {"sent", meter.sent},
                        {"queuedBytes", sums.queued_bytes},
                        {"refused", refusals(meter.refusals)},
                        {"pending", sums.pending},
                        {"handled", meter.figures.total(Figure::handled) +
                                        meter.figures.total(Figure::failed)},
                        {"failed", meter.figures.total(Figure::failed)},
                        {"discarded", meter.discarded},
                        {"account", sums.account}});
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
    answer["services"] = service_rows(router);
    return packed(answer, {{"links", &links}, {"terminals", &terminals}});
}

}  // namespace jetway::router
