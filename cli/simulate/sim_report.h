// The two tables that `jetway sim --seeds` prints: what the runs have covered, and what they have
// let pass.
#pragma once

#include <string>

#include "sim/run.h"

namespace jetway::cli {

// How often each workload has met each fault.
std::string meetings_report(const sim::Totals& totals);
// Each exemption, with its reason and the number of its uses.
std::string exemptions_report(const sim::Totals& totals);

}  // namespace jetway::cli
