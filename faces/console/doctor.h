// Doctor: finds what is wrong in a mesh from what its routers say, the worst first. It does not
// guess: every finding repeats what a router said, and names a command that shows more.
// The checks read event names (base/report.h) and cause codes (base/cause.h), and no sentences.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "envelope/json.h"
#include "faces/console/instance_check.h"

namespace jetway::console {

// The answers of one machine's router; null where it gave none.
struct RouterAnswers {
    std::string machine;
    bool reachable = true;
    envelope::Json cut_off{};  // its row in `cutOff` of the graph; null if there is none
    envelope::Json status{};
    envelope::Json neighbours{};
    envelope::Json services{};
    envelope::Json terminals{};
    envelope::Json refusals{};
    envelope::Json events{};
    envelope::Json config{};  // only of the router that `doctor` is connected to
    // In a mesh that keeps a roster: its row in `missing` of the graph, or else that in `machines`.
    envelope::Json member{};
    envelope::Json listing{};  // that row, in any mesh
    std::string pattern{};  // of its name, if it is ephemeral
    envelope::Json roles = envelope::Json::array();
    // Both are about the whole mesh, and only of the router that `doctor` is connected to.
    envelope::Json policies{};
    VersionsUp versions_up{};
    envelope::Json pools{};   // only if the mesh has a pool, or slots
    envelope::Json topics{};  // only of the home router, or if its status shows trouble
    // The rows of `services` for each service in the mesh that has a server with slots. Only one router has them.
    envelope::Json with_slots{};
};

struct Finding {
    enum class Severity { error, warning, note };

    Severity severity = Severity::error;
    std::string machine;  // the machine whose router said it
    std::string what;     // a sentence or two, without a full stop
    std::string look;     // a command that shows more
    // Findings of several machines are the same if this is. If it is empty, `what` counts.
    std::string kind{};
    std::string pattern{};  // of the machine's name, if it is ephemeral
    // An access rule has refused it.
    bool is_denied_call = false;
    std::string cause{};  // the `causeCode` of the event that it is about
    std::string worker{};  // `SERVICE TERMINAL`, if it is about a worker of a pool
};

// Older refusals and events are not reported.
inline constexpr std::uint64_t recent_ms = 300'000;

// The worst first. It includes the findings of doctor_mesh.h.
std::vector<Finding> examine(const std::vector<RouterAnswers>& routers);

// The same finding of several machines is one entry.
std::string findings_text(const std::vector<Finding>& findings, std::size_t machines, bool colour,
                          std::size_t unreachable = 0);
envelope::Json findings_json(const std::vector<Finding>& findings,
                             const std::vector<RouterAnswers>& routers);

}  // namespace jetway::console
