#include "cli/simulate/sim_report.h"

#include <cmath>

#include "faces/console/table.h"
#include "faces/console/text.h"

namespace jetway::cli {

std::string meetings_report(const sim::Totals& totals) {
    std::vector<console::Column> columns{"fault"};
    for (const std::string_view work : sim::work_names) {
        columns.emplace_back(std::string(work).c_str(), true);
    }
    console::Table table(std::move(columns));
    for (std::size_t fault = 0; fault < sim::fault_names.size(); ++fault) {
        std::vector<console::Cell> cells{std::string(sim::fault_names[fault])};
        for (const std::uint64_t count : totals.meetings[fault]) {
            cells.emplace_back(console::format_count(count));
        }
        table.add(std::move(cells));
    }
    return "how often each workload met each fault:\n" + table.text(false);
}

std::string exemptions_report(const sim::Totals& totals) {
    console::Table table({"exemption", {"uses", true}, "reason"});
    for (std::size_t i = 0; i < sim::exemption_rules.size(); ++i) {
        const sim::ExemptionRule& rule = sim::exemption_rules[i];
        table.add({std::string(rule.name), console::format_count(totals.exemptions[i]),
                   (rule.is_known_fault ? "Known fault: " : "") + std::string(rule.reason)});
    }
    return table.text(false) + "of " + console::format_count(totals.successes_near_faults) +
           " calls that succeeded near a fault, " +
           std::to_string(std::lround(100 * totals.excusable_share())) +
           " % would have been excused\n";
}

}  // namespace jetway::cli
