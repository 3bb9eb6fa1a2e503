// PoolKey: which workers a job of a pool may go to. Jobs with the same key wait in one queue.
// PoolWorkers: the workers that a key selects now.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "router/table/availability.h"
#include "router/table/route_table.h"

namespace jetway::router {

struct PoolKey {
    std::string name;              // a service, or `?capability`
    std::string machine{};         // empty: any
    std::uint32_t version = 0;     // the one that a split or a rule prefers
    std::uint64_t capability = 0;  // that a rule demands

    // The routers of the caller and of the worker find the same key for a job.
    static PoolKey of(const Destination& to, std::string_view source);
    // The text is `name[@machine][#version.capability]`.
    static std::optional<PoolKey> parse(std::string_view text);
    std::string text() const;

    // Routers without `jobs` in their catalog understand only such keys.
    bool is_plain() const { return machine.empty() && version == 0 && capability == 0; }
};

// It is valid until the route table changes.
class PoolWorkers {
public:
    PoolWorkers(const Destinations& destinations, const PoolKey& key, std::uint8_t hop_limit);

    // Returns nullptr if no machine lists it.
    const ServiceEntry* service() const { return service_; }
    bool is_pool() const {
        return service_ != nullptr && service_->policy->kind == services::Policy::Kind::pool;
    }
    // The workers that may get a job.
    const std::vector<const Offer*>& offers() const { return offers_; }
    // Their machines, the nearest first.
    const std::vector<const MachineEntry*>& machines() const { return machines_; }
    // True if a worker that isn't failing has a sound route: anywhere, or at this machine.
    bool has_good_worker() const { return !good_machines_.empty(); }
    bool has_good_worker(const MachineEntry& machine) const {
        return std::ranges::binary_search(good_machines_, &machine);
    }
    // True if a worker restarts, or is ejected for a while.
    bool is_one_expected() const { return is_one_expected_; }
    // True if a worker is up beyond the hop limit.
    bool has_one_too_far() const { return has_one_too_far_; }
    // True if the workers are servers with slots (docs/jobs.md).
    bool has_servers() const { return has_servers_; }

private:
    void keep_best_version(std::uint32_t wanted);

    const ServiceEntry* service_;
    std::vector<const Offer*> offers_;
    std::vector<const MachineEntry*> machines_;
    std::vector<const MachineEntry*> good_machines_;
    bool is_one_expected_ = false;
    bool has_one_too_far_ = false;
    bool has_servers_ = false;
};

}  // namespace jetway::router
