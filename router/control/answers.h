// The functions that answer control requests, one for each row of the table (control_requests.h).
// docs/protocol.md describes the answers.
#pragma once

#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <string>

#include "base/time.h"
#include "router/connections/connection.h"
#include "router/connections/options.h"
#include "router/connections/process_figures.h"
#include "router/control/control_requests.h"
#include "router/control/rows.h"
#include "router/events/event_feed.h"
#include "router/events/history.h"
#include "router/forwarding/forwarding.h"
#include "router/links/connection_limits.h"
#include "router/links/dial_schedule.h"
#include "router/links/revocations.h"
#include "router/pools/farm.h"
#include "router/services/local_services.h"

namespace jetway::router {

class DirectPaths;
class MeshRecords;
class RequestQueue;
class StreamEnds;
class Topics;
class Traffic;
namespace outbox {
class Outbox;
}  // namespace outbox

// Answers the requests that can change this machine's services: drain, undrain, register,
// deregister, health and policy. Router implements it.
class ServiceRequests {
public:
    virtual ~ServiceRequests() = default;
    virtual base::Result<base::Bytes> respond(const ControlRequest& request) = 0;
    // Takes a signed revocation, in Base64.
    virtual base::Result<void> revoke(std::string_view encoded) = 0;
    // Takes a part of a signed mesh configuration.
    virtual base::Result<void> upload_document(const ControlRequest& request) = 0;
    // Takes the CA's signature of envelope::dismissal_statement(), in Base64.
    virtual base::Result<void> dismiss(std::string_view /*signature*/) {
        return base::Error{"forbidden", "no CA is trusted"};
    }
    virtual std::set<std::string> drained_programs() const { return {}; }  // see LocalServices
    // Updates the route table, if something has changed since it was built.
    virtual void refresh() = 0;
};

// The parts of the router that answers are made from. They must outlive this object.
struct RouterState {
    const Options& options;
    const gossip::Gossip& gossip;
    const ConnectionTable& connections;
    const ConnectionLimits& limits;
    const NeighbourTable& neighbours;
    const DialSchedule& links;
    const Attachments& attachments;
    const Registrations& registrations;
    const Drains& drains;
    const Paths& paths;
    const Forwarding& forwarding;
    const Calls& calls;
    const Farm& farm;
    const History& history;
    const EventLog& events;
    const Traffic& traffic;
    const Revocations& revocations;
    ServiceRequests& services;
    std::function<ProcessFigures()> figures;
    base::Instant started{};
    const StreamEnds* stream_ends = nullptr;
    const MeshRecords* records = nullptr;
    const DirectPaths* direct_paths = nullptr;
    const Topics* topics = nullptr;
    outbox::Outbox* outbox = nullptr;
    base::Instant now{};
    const RequestQueue* requests = nullptr;  // set by Requests

    // The beginning of an answer, with `schema` and `machineId`.
    nlohmann::ordered_json begin(std::string_view schema) const;
    std::string terminal_name(TerminalId id) const;  // empty if it is gone
};

using Answer = base::Result<base::Bytes>;

Answer answer_status(const RouterState& router, const ControlRequest& request);
Answer answer_statistics(const RouterState& router, const ControlRequest& request);
Answer answer_ledger(const RouterState& router, const ControlRequest& request);
Answer answer_routes(const RouterState& router, const ControlRequest& request);
Answer answer_services(const RouterState& router, const ControlRequest& request);
Answer answer_graph(const RouterState& router, const ControlRequest& request);
Answer answer_history(const RouterState& router, const ControlRequest& request);
Answer answer_terminals(const RouterState& router, const ControlRequest& request);
Answer answer_streams(const RouterState& router, const ControlRequest& request);
Answer answer_pools(const RouterState& router, const ControlRequest& request);
Answer answer_topics(const RouterState& router, const ControlRequest& request);
Answer answer_outbox(const RouterState& router, const ControlRequest& request);
// Carries out the `action` of that request, whose answer must wait for the disk.
void run_outbox_action(const RouterState& router, const ControlRequest& request,
                       const std::function<void(const Answer&)>& then);
Answer answer_neighbours(const RouterState& router, const ControlRequest& request);
Answer answer_explain(const RouterState& router, const ControlRequest& request);
Answer answer_refusals(const RouterState& router, const ControlRequest& request);
Answer answer_events(const RouterState& router, const ControlRequest& request);
Answer answer_certificates(const RouterState& router, const ControlRequest& request);
Answer answer_config(const RouterState& router, const ControlRequest& request);
Answer answer_lookup(const RouterState& router, const ControlRequest& request);
// A number for what the answer to `lookup` says. It is another one when that changes.
std::uint64_t lookup_revision(const RouterState& router, const ControlRequest& request);

// For AddressCheck.
RequestTraits traits_of_request(base::ByteView data);

// What the request `events` asks for.
struct EventQuery {
    std::optional<std::uint64_t> after;  // without it, the latest events
    base::Report::Level level = base::Report::Level::info;
    std::size_t limit = 0;
};
// Fails with `bad-envelope` if there is no such level.
base::Result<EventQuery> read_event_query(const ControlRequest& request);

// Parts that several answers share.
Answer past_routes(const RouterState& router, std::uint64_t age_ms);
// The machines of the deployment file that can't be reached: docs/protocol.md, `graph`. With a
// `destination`, only those that it names, or that have its service, and such missing members.
nlohmann::ordered_json cut_off_json(const RouterState& router, std::string_view destination = {});
// `pools` and `workers` of the answer to `pools`. An empty `service` stands for all.
nlohmann::ordered_json pools_json(const RouterState& router, std::string_view service = {});
// Visits each service's account, by name: docs/protocol.md, "Accounts".
using VisitAccount = std::function<void(const ServiceMeter& meter, nlohmann::ordered_json row)>;
void for_each_account(const RouterState& router, const VisitAccount& visit);
// The totals, and the few queues that most need attention.
nlohmann::ordered_json outbox_totals_json(const RouterState& router);
nlohmann::ordered_json topic_totals_json(const RouterState& router);
// The totals, and the names that this machine's programs publish or subscribe to.
nlohmann::ordered_json topic_statistics_json(const RouterState& router);
nlohmann::ordered_json direct_links_json(const RouterState& router);
nlohmann::ordered_json direct_counters_json(const RouterState& router);
// Whether traffic to that machine is direct. Null in a mesh whose file has all links.
nlohmann::ordered_json path_json(const RouterState& router, const MachineEntry* machine);
nlohmann::ordered_json requests_json(const RequestQueue& queue);
nlohmann::ordered_json certificate_json(const ProcessFigures& figures);
nlohmann::ordered_json mesh_config_json(const ProcessFigures& figures);
nlohmann::ordered_json holds_json(const Forwarding& forwarding);
nlohmann::ordered_json streams_json(const StreamCounters& counters);
// In microseconds: smoothed, variation, least, last, samples. Null if none was measured yet.
nlohmann::ordered_json round_trip_json(const terminal::RoundTrip& round_trip);

}  // namespace jetway::router
