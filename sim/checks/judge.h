// Judge: keeps the first violation of a run, and decides whether an exemption covers a failed call.
//
// It reads the call's error code, the plan, the timeline and the paths. It never reads an error's text.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sim/checks/exemptions.h"
#include "sim/checks/path_log.h"
#include "sim/faults/timeline.h"
#include "sim/plan.h"

namespace jetway::sim {

struct Instance {
    HostId host = 0;
    std::size_t worker = 0;  // the number of its program in CallLoad, or 0
};

// A call of any kind that has got an error, or no outcome at all.
struct Failure {
    enum class Client : std::uint8_t { without_session, library, stream };
    static constexpr std::string_view second_outcome = "second-outcome";  // a code

    std::string what;     // names the call
    base::Error error{};  // the code is empty if nobody was told
    Client client = Client::without_session;
    base::Instant sent{};
    base::Instant ended{};
    HostId caller = 0;
    HostId receiver = 0;                // of its answer
    std::vector<Instance> instances{};  // that it may use. If there are none, it must be refused
    bool needs_every_instance = false;  // it is an event
    bool had_gone_instance = false;
    bool has_open_breaker = false;  // or one that had a reason to be open
    bool is_in_heavy_load = false;
    bool is_hairpin = false;
    bool is_job = false;      // of a pool
    bool has_reruns = false;  // so it must be answered
    // When a handler began and finished it, and where.
    base::Instant began = base::never;
    base::Instant finished = base::never;
    HostId ran_at = 0;
    std::optional<HostId> only_instance{};              // if it has arrived once, and unmarked
    std::optional<base::Instant> had_direct_link_at{};  // the last time before it was sent
};

class Judge {
public:
    // The references must outlive this object. The exemptions `without` cover nothing.
    Judge(const Plan& plan, const World& world, const Timeline& timeline, const PathLog& paths,
          std::set<Exemption> without)
        : plan_(plan),
          world_(world),
          timeline_(timeline),
          paths_(paths),
          without_(std::move(without)) {}

    // Notes a violation, unless the text is empty.
    void fail(const std::string& what);
    // The same, unless the exemption is given and turned on.
    void fail_unless(std::optional<Exemption> exemption, const std::string& what);
    // Says that a check about contents has failed. Only corrupted bytes can explain that.
    void fail_unless_corrupted(const std::string& what);
    // Says that something did not happen between `since` and now. An outage can explain that.
    void fail_unless_disturbed(base::Instant since, const std::string& what);
    void on_failure(const Failure& failure);
    // Counts whether an exemption would have covered the call, had it failed.
    void on_success(Failure call);
    // Returns true, and counts it, if a check may be left out.
    bool grants(Exemption exemption);

    const std::string& violation() const { return violation_; }
    const ExemptionCounts& counts() const { return counts_; }
    std::uint64_t successes_near_faults() const { return successes_near_faults_; }
    const ExemptionCounts& excusable() const { return excusable_; }

private:
    using Incidents = std::vector<const Incident*>;

    std::optional<Exemption> exemption_for(Failure failure) const;
    std::optional<Exemption> by_settings(const Failure& failure, const PathLog::Summary& paths,
                                         const Incidents& incidents) const;
    PathLog::Summary paths_of(const Failure& failure) const;
    Incidents incidents_touching(const Failure& failure, const PathLog::Summary& paths) const;
    Incidents outages_among(const Incidents& incidents, base::Instant until = base::never) const;
    std::optional<Exemption> by_outages(const Failure& failure, const Incidents& outages) const;
    std::optional<Exemption> by_other_incidents(const Failure& failure,
                                                const Incidents& incidents) const;
    std::optional<Exemption> by_short_faults(const Failure& failure,
                                             const Incidents& incidents) const;
    bool had_working_direct_link(const Failure& failure, const Incidents& outages) const;
    bool is_beyond_hop_limit(HostId from, HostId to) const;

    const Plan& plan_;
    const World& world_;
    const Timeline& timeline_;
    const PathLog& paths_;
    base::Instant began_at_ = world_.now();
    std::set<Exemption> without_;
    ExemptionCounts counts_{};
    ExemptionCounts excusable_{};
    std::uint64_t successes_near_faults_ = 0;
    std::string violation_;
};

}  // namespace jetway::sim
