// What docs/correctness.md predicts for a call that meets no fault, or a single one. Nothing here tries
// to explain what overlapping faults do together.
#pragma once

#include <optional>
#include <vector>

#include "sim/checks/exemptions.h"
#include "sim/checks/failure.h"
#include "sim/faults/timeline.h"
#include "sim/plan.h"

namespace jetway::sim {

using Incidents = std::vector<const Incident*>;

// The incidents during a call, and those from which the mesh may not have recovered when it was sent.
Incidents incidents_near(const Failure& call, const Timeline& timeline, const Plan& plan);

// True if the incident may have broken paths by that time, and not only delayed their bytes.
bool is_outage(const Incident& incident, base::Instant until, const Plan& plan);

// A series of planned operations counts as a single fault, and so does a short burst of stalls.
bool are_overlapping(const Incidents& incidents, const Plan& plan);

// Returns the rule by which this one incident may fail the call.
std::optional<Exemption> predict(const Incident& incident, const Failure& call,
                                 bool is_path_disturbed, const Plan& plan);

}  // namespace jetway::sim
