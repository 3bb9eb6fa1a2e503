// The part of `doctor` that knows roles and ephemeral members. Such members come and go all the
// time, so neither is a finding.
#pragma once

#include <string>
#include <vector>

#include "faces/console/doctor.h"

namespace jetway::console {

// True for an ephemeral member that has only just started, stops, or has left a question open.
bool is_coming_or_going(const RouterAnswers& router);
// True if the departure of an ephemeral member explains this warning, or this refusal.
bool is_event_of_departure(const RouterAnswers& at, const envelope::Json& event);
bool is_refusal_of_departure(const envelope::Json& refusal);
// One note for each pool whose jobs have failed, because their ephemeral workers have left.
void find_jobs_of_departed(const RouterAnswers& router, std::vector<Finding>& found);

// Names broken workers, and says what the jobs of a pool wait for.
void find_pool_troubles(const std::vector<RouterAnswers>& routers, std::vector<Finding>& found);

// Replaces the ephemeral names that share a pattern by one entry, such as `gpu-* (500)`.
std::vector<std::string> names_by_pattern(const std::vector<std::string>& machines);
// One line for each role, with its machines, and one for the ephemeral members.
std::string fleet_text(const std::vector<RouterAnswers>& routers);

// Says what the absence of the issuer means for this mesh, as the end of a sentence.
std::string issuer_absence_text(const std::vector<RouterAnswers>& routers);
// Reports a stale standby, and the tokens of fleets that end.
void find_issuer_risks(const std::vector<RouterAnswers>& routers, std::vector<Finding>& found);

}  // namespace jetway::console
