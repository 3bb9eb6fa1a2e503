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
    return table.text(false);
}

std::string overlaps_report(const sim::Overlaps& overlaps) {
    console::Table table({"call", "error", {"calls", true}, {"runs", true}, {"first seed", true}});
    for (const auto& [key, group] : overlaps.failures) {
        table.add({key.first, key.second, console::format_count(group.calls),
                   console::format_count(group.runs), std::to_string(group.first_seed)});
    }
    const long tenths = std::lround(10 * overlaps.failed_percent());
    return "under overlapping faults, " + console::format_count(overlaps.failed) + " of " +
           console::format_count(overlaps.calls) + " calls failed (" + std::to_string(tenths / 10) +
           "." + std::to_string(tenths % 10) + " %)\n" +
           (overlaps.failures.empty() ? "" : table.text(false));
}

std::string findings_report(const SeedsTotal& total) {
    std::string text;
    std::size_t all = 0;
    std::size_t unsafe = 0;
    for (const auto& [pattern, finding] : total.findings) {
        std::string lines = finding.is_unsafe ? "safety, seeds" : "success, seeds";
        for (const std::uint64_t seed : finding.seeds) {
            lines += " " + std::to_string(seed);
        }
        text.insert(finding.is_unsafe ? 0 : text.size(), lines + "\n  " + finding.example + "\n");
        all += finding.seeds.size();
        unsafe += finding.is_unsafe ? finding.seeds.size() : 0;
    }
    return text + std::to_string(all) + " violations, " + std::to_string(unsafe) + " of safety\n";
}

}  // namespace jetway::cli
