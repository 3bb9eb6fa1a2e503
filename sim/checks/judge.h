// Judge: keeps the first violation of a run. There are three classes of checks:
//
//     safety     always holds. Only corrupted bytes, liars and the documented exceptions excuse it.
//     success    is required in calm periods, under a single fault, and for jobs with reruns left.
//     the rest   are calls that fail under overlapping faults. They are counted, and not explained.
//
// It reads the call's error code, the plan, the timeline and the paths. It never reads an error's text.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "sim/checks/overlaps.h"
#include "sim/checks/path_log.h"
#include "sim/checks/predictions.h"

namespace jetway::sim {

class Judge {
public:
    // The references must outlive this object. The exemptions `without` cover nothing.
    Judge(const Plan& plan, World& world, const Timeline& timeline, const PathLog& paths,
          std::set<Exemption> without)
        : plan_(plan),
          world_(world),
          timeline_(timeline),
          paths_(paths),
          without_(std::move(without)) {}

    // Safety. Each function that takes a text does nothing if the text is empty.

    void fail_safety(const std::string& what);
    void fail_safety_unless_corrupted(const std::string& what);
    void on_second_outcome(const Failure& job);

    // Success.

    void fail(const std::string& what);
    // The same, unless the exemption is given and turned on.
    void fail_unless(std::optional<Exemption> exemption, const std::string& what);
    void fail_unless_corrupted(const std::string& what);
    // Says that something did not happen between `since` and now. An outage can explain that.
    void fail_unless_disturbed(base::Instant since, const std::string& what);
    void on_failure(const Failure& call);
    void on_success(const Failure& call);
    // Returns true, and counts it, if a check may be left out.
    bool grants(Exemption exemption);

    // A violation of safety comes first.
    const std::string& violation() const { return violation_; }
    bool is_unsafe() const { return is_unsafe_; }
    const ExemptionCounts& counts() const { return counts_; }
    const Overlaps& overlaps() const { return overlaps_; }

private:
    std::optional<Exemption> by_broken_premise(const Failure& call, const Incidents& near) const;
    std::optional<Exemption> by_settings(const Failure& call, const PathLog::Summary& paths,
                                         const Incidents& near) const;
    std::optional<Exemption> by_single_fault(const Failure& call, const Incidents& near) const;
    PathLog::Summary paths_of(const Failure& call) const;
    bool is_beyond_hop_limit(HostId from, HostId to) const;

    const Plan& plan_;
    World& world_;
    const Timeline& timeline_;
    const PathLog& paths_;
    base::Instant began_at_ = world_.now();
    std::set<Exemption> without_;
    ExemptionCounts counts_{};
    Overlaps overlaps_;
    std::string violation_;
    bool is_unsafe_ = false;
};

}  // namespace jetway::sim
