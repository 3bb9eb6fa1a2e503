// The answers to `terminals` and `neighbours`.
#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "router/control/answers.h"

namespace jetway::router {

using Json = nlohmann::ordered_json;

namespace {

// A backlog beyond its limit counts as a part of the queue.
std::uint64_t queued_bytes(const Connection& connection, const terminal::Options& options) {
    std::uint64_t excess = 0;
    for (const auto& [name, backlog] : connection.forwarding.backlog.names) {
        excess += connection.forwarding.backlog.excess(name, options);
    }
    return std::max<std::uint64_t>(excess, connection.terminal.output().size());
}

// A terminal that has no connection now.
void add_idle(Rows& rows, std::string_view name, std::string_view type, std::string_view state,
              std::string_view peer, const Rows& services) {
    rows.add("name", name, "type", type, "state", state, "peer", peer, "address", "", "services",
             services, "queuedBytes", 0, "framesIn", 0, "framesOut", 0, "bytesIn", 0, "bytesOut", 0,
             "refused", 0);
}

}  // namespace

Answer answer_terminals(const RouterState& router, const ControlRequest& /*request*/) {
    std::map<TerminalId, base::Instant> congested;  // services that don't read, since when
    for (const auto& [terminal, since] : router.forwarding.backpressure.congested_services()) {
        congested.emplace(terminal, since);
    }
    Rows rows;
    Rows loopback;
    loopback.add_value("echo");
    add_idle(rows, "lo", "loopback", "up", "", loopback);
    std::set<std::string_view> shown;
    router.connections.for_each([&](const Connection& connection) {
        const terminal::Terminal& terminal = connection.terminal;
        const terminal::Counters& counters = terminal.counters();
        Rows services;
        for (const std::string& name : router.attachments.names(terminal.id())) {
            services.add_value(name);
        }
        base::Bytes held_ms;
        const auto since = congested.find(terminal.id());
        if (since != congested.end()) {
            envelope::Packer(held_ms).integer(base::to_microseconds(router.now - since->second) /
                                              1000);
        } else {
            envelope::Packer(held_ms).nil();
        }
        const auto stuck =
            router.forwarding.delivery.inflows().lags().stuck_at(connection.client_number);
        shown.insert(terminal.name());
        rows.add("name", terminal.name(), "type", type_name(terminal.type()), "state",
                 terminal::state_name(terminal.state()), "peer",
                 terminal.is_router() ? terminal.peer_machine() : connection.client, "address",
                 terminal.peer_address(), "services", services, "queuedBytes",
                 queued_bytes(connection, router.options.terminal), "framesIn", counters.frames_in,
                 "framesOut", counters.frames_out, "bytesIn", counters.bytes_in, "bytesOut",
                 counters.bytes_out, "refused", counters.refused, "unhealthy", connection.unhealthy,
                 "heldMs", held_ms, "stalled",
                 router.forwarding.backpressure.is_stalled(terminal.id()), "missedEvents",
                 connection.forwarding.missed_events, "stuckService",
                 stuck ? stuck->service : std::string(), "stuckMs",
                 static_cast<std::uint64_t>(
                     stuck ? base::to_microseconds(router.now - stuck->since) / 1000 : 0));
    });
    for (const ConfiguredLink& link : router.links.configured()) {
        if (!shown.contains(link.name)) {
            add_idle(rows, link.name, "network", "down", link.peer, {});
        }
    }
    return packed(router.begin("jetway.terminals/1"), {{"terminals", &rows}});
}

namespace {

// What went over the link since its session began.
Json session_of(const Neighbour& neighbour) {
    const terminal::LinkSession& session = neighbour.session;
    return {{"id", session_text(session.id())},
            {"sent", session.sent()},
            {"acknowledged", session.acknowledged()},
            {"received", session.received()},
            {"unacknowledgedBytes", neighbour.kept_bytes()},
            {"resumed", neighbour.resumed},
            {"resent", neighbour.resent}};
}

Json penalty_reasons(const Neighbour& neighbour) {
    if (neighbour.mtu.has_failed()) {
        return Json::array({"mtu"});
    }
    Json reasons = Json::array();
    if (neighbour.penalty > 0 && neighbour.quality.delay_penalty() > 0) {
        reasons.push_back("delay");
    }
    if (neighbour.penalty > 0 && neighbour.quality.loss_penalty() > 0) {
        reasons.push_back("loss");
    }
    if (neighbour.penalty > 0 && neighbour.is_flapping) {
        reasons.push_back("flapping");
    }
    return reasons;
}

// Whether the link has its second connection.
std::string_view streams_of(const Neighbour& neighbour, const ConnectionTable& connections) {
    const Connection* second = connections.find(neighbour.stream_terminal);
    return !neighbour.streams ? "none" : second != nullptr && second->terminal.up() ? "up" : "down";
}

// The machines to which a connection, also of a direct link, passes this test.
std::set<std::string> machines_whose_tcp(const RouterState& router,
                                         bool (*test)(const base::TcpStatistics&)) {
    std::set<std::string> machines;
    router.connections.for_each([&](const Connection& connection) {
        if (connection.tcp && test(*connection.tcp)) {
            machines.emplace(connection.terminal.peer_machine());
        }
    });
    return machines;
}

// Why a configured link is down; null if nothing has failed, or if the neighbour dials it.
Json failure_of(const DialSchedule& links, std::size_t link, base::Instant now) {
    const DialSchedule::Failure* failure = links.failure(link);
    if (failure == nullptr) {
        return nullptr;
    }
    Json row = {{"code", failure->why.code},
                {"why", failure->why.detail},
                {"times", failure->times},
                {"ageMs", base::to_microseconds(now - failure->at) / 1000}};
    for (const auto& [key, value] : failure->why.cause.after({})) {
        row[key] = value;
    }
    return row;
}

}  // namespace

Answer answer_neighbours(const RouterState& router, const ControlRequest& /*request*/) {
    Json rows = Json::array();
    std::vector<std::string_view> up;
    for (const auto& link : router.gossip.links()) {
        const Neighbour* neighbour = router.neighbours.find(link.link);
        if (neighbour == nullptr) {
            continue;
        }
        const Connection* connection = router.connections.find(neighbour->terminal);
        up.push_back(link.neighbour);
        rows.push_back({{"machineId", link.neighbour},
                        {"terminal", neighbour->name},
                        {"state", neighbour->state_name()},
                        {"cost", link.cost},
                        {"penalty", neighbour->penalty},
                        {"penaltyFor", penalty_reasons(*neighbour)},
                        {"streams", streams_of(*neighbour, router.connections)},
                        {"incarnation", neighbour->incarnation},
                        {"routes", link.routes},
                        {"refused", link.refused},
                        {"lastHeardMs", nullptr},
                        {"roundTripMicroseconds", nullptr}});
        if (connection != nullptr) {
            rows.back()["lastHeardMs"] =
                base::to_microseconds(router.now - connection->terminal.last_heard()) / 1000;
            rows.back()["roundTripMicroseconds"] =
                round_trip_json(connection->terminal.round_trip());
        }
        rows.back()["session"] = session_of(*neighbour);
    }
    for (std::size_t i = 0; i < router.links.configured().size(); ++i) {
        const ConfiguredLink& link = router.links.configured()[i];
        if (std::find(up.begin(), up.end(), link.peer) == up.end()) {
            rows.push_back({{"machineId", link.peer},
                            {"terminal", link.name},
                            {"state", "down"},
                            {"cost", link.cost},
                            {"streams", "down"},
                            {"incarnation", 0},
                            {"routes", 0},
                            {"refused", 0},
                            {"lastHeardMs", nullptr},
                            {"roundTripMicroseconds", nullptr},
                            {"address", link.address},
                            {"failure", failure_of(router.links, i, router.now)}});
            const std::vector<std::string>& written = router.options.neighbours;
            if (std::find(written.begin(), written.end(), link.peer) == written.end()) {
                rows.back()["discovered"] = true;
            }
        }
    }
    Json answer = router.begin("jetway.neighbours/1");
    answer["neighbours"] = std::move(rows);
    answer["relays"] = router.options.relays;
    answer["direct"] = direct_links_json(router);
    if (const auto machines = machines_whose_tcp(router, needs_bbr); !machines.empty()) {
        answer["needBbr"] = machines;
    }
    if (const auto machines = machines_whose_tcp(router, needs_larger_send_buffer);
        !machines.empty()) {
        answer["needSendBuffer"] = machines;
    }
    return packed(answer);
}

}  // namespace jetway::router
