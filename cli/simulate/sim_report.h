// The two tables that `jetway sim --seeds` prints: what the runs have covered, and what they have
// let pass.
#pragma once

#include <string>

#include "cli/simulate/seeds.h"

namespace jetway::cli {

// How often each workload has met each fault.
std::string meetings_report(const sim::Totals& totals);
// Each exemption, with its reason and the number of its uses.
std::string exemptions_report(const sim::Totals& totals);
std::string overlaps_report(const sim::Overlaps& overlaps);
// Lists the violations of safety first.
std::string findings_report(const SeedsTotal& total);

}  // namespace jetway::cli
