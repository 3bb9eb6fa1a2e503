// The results of `plan` as text, as JSON, and as a Mermaid diagram.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "cli/plan/reach.h"
#include "cli/plan/study.h"
#include "envelope/json.h"

namespace jetway::cli {

// With `all`, or for up to four machines, it shows every pair of machines and lists in full.
// Otherwise it shows a summary, what is unusual, and the beginning of long lists.
std::string plan_text(const PlanStudy& study, bool all, bool colour);

struct ChangesStyle {
    std::size_t most = 6;  // names or rows in a list
    // The cause of the changes: --fail, another file, or the mesh that runs now. With --fail, the
    // machines that are gone are not listed, because the user named them.
    enum class Of { failures, file, live } of = Of::file;
    bool colour = false;
};

// `after` is the mesh after the changes.
std::string changes_text(const ReachChanges& changes, const Reach& after,
                         const ChangesStyle& style);

// "a, b, c and 4 more". It never ends in "and 1 more".
std::string names_text(const std::vector<std::string>& names, std::size_t most);
// "a, b | c, d and 3 more"
std::string islands_text(const std::vector<std::vector<std::string>>& islands, std::size_t most);

// Schema `jetway.plan/1`. A link has the `cost` that `machineId` counts, and `costBack`, which
// `peer` counts. `routes` has a row for every ordered pair of machines. `islands` are groups of
// machines that reach one another. `fail` and `against` are null unless the user asked for them.
envelope::Json plan_json(const PlanStudy& study);

// Machines with their services, and links with their cost. Single points of failure are red. Failed
// machines are dashed, and their links crossed out.
std::string plan_mermaid(const PlanStudy& study);

}  // namespace jetway::cli
