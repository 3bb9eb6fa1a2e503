// The parts of answers that show direct links.
#include <nlohmann/json.hpp>

#include "router/control/answers.h"
#include "router/direct/direct_paths.h"

namespace jetway::router {

using Json = nlohmann::ordered_json;

Json direct_links_json(const RouterState& router) {
    Json rows = Json::array();
    if (router.direct_paths == nullptr) {
        return rows;
    }
    for (const auto& [link, phase] : router.direct_paths->links().all()) {
        const terminal::Terminal& terminal = router.connections.find(link.terminal)->terminal;
        const DirectStreams::Bytes bytes = router.direct_paths->streams().bytes_of(link);
        rows.push_back(
            {{"machineId", link.machine},
             {"terminal", link.name},
             {"state", phase_name(phase)},
             {"address", terminal.peer_address()},
             {"ageMs", base::to_microseconds(router.now - link.since) / 1000},
             {"lastHeardMs", base::to_microseconds(router.now - terminal.last_heard()) / 1000},
             {"roundTripMicroseconds", round_trip_json(terminal.round_trip())},
             {"bytesIn", bytes.in},
             {"bytesOut", bytes.out},
             {"secondConnection", link.stream_terminal != 0},
             {"lastPath", router.direct_paths->is_last_path(link.machine)}});
    }
    return rows;
}

Json direct_counters_json(const RouterState& router) {
    const DirectPaths::Counters counters =
        router.direct_paths != nullptr ? router.direct_paths->counters() : DirectPaths::Counters{};
    return {{"links", direct_links_json(router)},
            {"attempts", counters.rendezvous.attempts},
            {"failed", counters.rendezvous.failed},
            {"up", counters.up},
            {"broken", counters.broken},
            {"refusedAddresses", counters.rendezvous.refused_addresses},
            {"limitedDials", counters.rendezvous.limited_dials},
            {"failedSecondConnections", counters.failed_second_connections}};
}

Json path_json(const RouterState& router, const MachineEntry* machine) {
    if (router.direct_paths == nullptr || machine == nullptr || machine->self ||
        !machine->reachable() || router.options.deployed != nullptr) {
        return nullptr;
    }
    const DirectPaths::Path path = router.direct_paths->path_to(machine->name);
    return {{"state", path.state},
            {"why", path.why},
            {"retryMs", base::to_microseconds(path.retry_in) / 1000},
            {"lastPath", router.direct_paths->is_last_path(machine->name)}};
}

}  // namespace jetway::router
