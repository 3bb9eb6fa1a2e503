#include "sim/faults/timeline.h"

#include <algorithm>

namespace jetway::sim {

Incident& Timeline::add(Incident incident, base::Instant now) {
    incident.begin = now;
    return incidents_.emplace_back(std::move(incident));
}

void Timeline::on_recovered(base::Instant now) {
    started_ = std::min(started_, now);
    for (Incident& incident : incidents_) {
        incident.recovered = std::min(incident.recovered, now);
    }
}

void Timeline::note_use(Work work, base::Instant from, base::Instant until) {
    uses_[static_cast<std::size_t>(work)].push_back({from, std::max(from, until)});
}

std::vector<const Incident*> Timeline::during(base::Instant from, base::Instant until) const {
    std::vector<const Incident*> found;
    for (const Incident& incident : incidents_) {
        if (incident.begin <= until && from < incident.recovered) {
            found.push_back(&incident);
        }
    }
    return found;
}

Meetings Timeline::meetings() const {
    Meetings all{};
    for (const Incident& incident : incidents_) {
        const auto overlaps = [&incident](const Use& use) {
            return use.from <= incident.end && incident.begin <= use.until;
        };
        for (std::size_t work = 0; work < uses_.size(); ++work) {
            all[static_cast<std::size_t>(incident.fault)][work] +=
                std::ranges::any_of(uses_[work], overlaps) ? 1U : 0U;
        }
    }
    return all;
}

}  // namespace jetway::sim
