// Report: an event for the log, written as `event key=value …`. The pure rooms collect reports, and
// the daemon writes them.
#pragma once

#include <string>
#include <utility>
#include <vector>

namespace jetway::base {

struct Report {
    enum class Level { debug, info, warning, error };

    Level level = Level::info;
    std::string event;  // a few words that never change, so that people can search for them
    std::vector<std::pair<std::string, std::string>> fields;
};

// The names of the events that `doctor` reads. Routers of earlier releases use them, too.
namespace event {
inline constexpr const char* announce_refused = "announce-refused";
inline constexpr const char* answers_without_end = "answers without end";
inline constexpr const char* breaker_open = "breaker open";
inline constexpr const char* cant_keep_state = "can't keep the state";
inline constexpr const char* mesh_config_read_differently = "mesh configuration read differently";
inline constexpr const char* cant_obey_mesh_config = "can't obey the mesh configuration";
inline constexpr const char* certificate = "certificate";
inline constexpr const char* connection_refused = "connection refused";
inline constexpr const char* debug_terminal_refused = "debug terminal refused";
inline constexpr const char* duplicate_machine = "duplicate-machine";
inline constexpr const char* handshake_refused = "handshake refused";
inline constexpr const char* held = "held";
inline constexpr const char* http_request_refused = "HTTP request refused";
inline constexpr const char* insecure = "insecure";
inline constexpr const char* instance_out = "instance out";
inline constexpr const char* instance_starts_drained = "instance starts drained";
inline constexpr const char* limit_reached = "limit reached";
inline constexpr const char* link_down = "link down";
inline constexpr const char* listening_only_on_loopback = "listening only on loopback";
inline constexpr const char* machine_doesnt_answer = "machine doesn't answer";
inline constexpr const char* neighbour_refused = "neighbour refused";
inline constexpr const char* next_start_differs = "next start differs";
inline constexpr const char* no_doors = "no doors";
inline constexpr const char* no_metrics = "no metrics";
inline constexpr const char* not_listening_yet = "not listening yet";
inline constexpr const char* renewal_failed = "renewal failed";
inline constexpr const char* router_starts_drained = "router starts drained";
inline constexpr const char* seed_doesnt_answer = "seed doesn't answer";
inline constexpr const char* service_doesnt_answer = "service doesn't answer";
inline constexpr const char* tls_failed = "TLS failed";
inline constexpr const char* tunnel_failed = "tunnel failed";
}  // namespace event

}  // namespace jetway::base
