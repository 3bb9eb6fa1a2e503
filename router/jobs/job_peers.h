// JobPeers: the other routers, as the owner of a job or the keeper of an answer sees them. It sends
// notes to them in batches.
//
// A note can get lost, so every exchange is repeated until it has a reply. Notes to this machine
// wait for take_own(), so a local job follows the same steps as any other.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "router/calls/job_hooks.h"
#include "router/connections/counters.h"
#include "router/jobs/job_wire.h"
#include "router/jobs/transfer.h"
#include "router/table/availability.h"

namespace jetway::router {

struct JobPeer {
    std::string machine;
    bool is_protected = false;  // the notes take a tunnel

    bool speaks_for(std::string_view expected, bool needs_protection) const {
        return machine == expected && (is_protected || !needs_protection);
    }
    friend auto operator<=>(const JobPeer&, const JobPeer&) = default;
};

class JobPeers {
public:
    static constexpr base::Duration beat_interval = JobHooks::beat_interval;
    // The router polls a client's queue, because it gets no event when that has room again.
    static constexpr base::Duration room_check_interval = std::chrono::milliseconds(5);

    // The longest time for which a router remembers a job for an absent machine, by default.
    static constexpr base::Duration absence_max = std::chrono::hours(1);

    // All of these must outlive this object.
    JobPeers(const Options& options, const RouteTable& table, const Availability& availability,
             JobOutlet& outlet)
        : options_(options), table_(table), availability_(availability), outlet_(outlet) {}

    const Options& options() const { return options_; }
    const RouteTable& table() const { return table_; }
    const Availability& availability() const { return availability_; }
    JobOutlet& outlet() { return outlet_; }

    void set_secret(std::string secret) { secret_ = std::move(secret); }
    JobId new_id();

    // True for this router, and for those whose jobs it has taken over.
    bool remembers(std::uint64_t incarnation) const;
    std::vector<std::uint64_t> incarnations() const;
    void set_predecessors(std::vector<std::uint64_t> all) { predecessors_ = std::move(all); }

    bool is_reachable(std::string_view machine) const {
        return availability_.is_reachable(machine);
    }
    bool is_sound(std::string_view machine) const;

    // True if an access rule names the service of one of these addresses.
    bool protects(std::initializer_list<std::string_view> addresses) const;
    // True if an outage hides all machines that could take an envelope to this address.
    bool is_cut_off_from(std::string_view address) const;
    base::Duration loss_timeout(const services::Policy* policy) const {
        return availability_.loss_timeout(policy);
    }
    // This process has just resumed, so the silence of other routers says nothing.
    void on_paused(base::Instant now) { paused_at_ = now; }
    base::Instant paused_at() const { return paused_at_; }
    // Call it for a tagged job or answer that leaves for another machine.
    void choose_carriage(Transit& transit, const MachineEntry& to,
                         std::uint32_t earlier_tries) const;
    // True if the client's queue takes so many bytes.
    bool has_room(const Connection& client, std::size_t bytes) const {
        const std::size_t queued = client.terminal.output().size();
        return queued == 0 || queued + bytes + job_tag_bytes_max <= options_.terminal.queue;
    }

    void post(const JobPeer& to, JobNote note, base::Instant now);
    std::vector<JobNote> take_own() { return std::exchange(own_, {}); }
    void flush(base::Instant now);
    base::Instant flush_at() const { return flush_at_; }
    bool has_own() const { return !own_.empty(); }

private:
    struct Batch {
        base::Bytes notes;
        std::size_t count = 0;
    };

    const Options& options_;
    const RouteTable& table_;
    const Availability& availability_;
    JobOutlet& outlet_;
    std::string secret_;
    std::uint64_t ids_made_ = 0;
    std::vector<std::uint64_t> predecessors_;
    std::map<JobPeer, std::vector<Batch>> batches_;
    std::vector<JobNote> own_;
    base::Instant flush_at_ = base::never;
    base::Instant paused_at_ = base::Instant::min();
};

}  // namespace jetway::router
