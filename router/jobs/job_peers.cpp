#include "router/jobs/job_peers.h"

#include <algorithm>

#include "envelope/digest.h"
#include "envelope/packer.h"

namespace jetway::router {

namespace {

constexpr std::size_t note_batch_bytes = 3'000;
constexpr base::Duration confirmation_delay = std::chrono::milliseconds(10);
constexpr std::size_t predecessors_max = 16;

constexpr std::size_t tunnel_bytes_min = std::size_t{256} << 10U;

// No job waits for these notes.
bool is_confirmation(JobNote::Verb verb) {
    using enum JobNote::Verb;
    return verb == forget || verb == running || verb == delivered || verb == received ||
           verb == concluded;
}

}  // namespace

JobId JobPeers::new_id() {
    const std::string seed = secret_ + options_.machine + " " +
                             std::to_string(options_.incarnation) + " " +
                             std::to_string(++ids_made_);
    return std::max<JobId>(1, envelope::first_of_sha256(base::as_bytes(seed)));
}

bool JobPeers::remembers(std::uint64_t incarnation) const {
    return incarnation == options_.incarnation ||
           std::ranges::count(predecessors_, incarnation) > 0;
}

std::vector<std::uint64_t> JobPeers::incarnations() const {
    std::vector<std::uint64_t> all = predecessors_;
    all.insert(all.begin(), options_.incarnation);
    all.resize(std::min(all.size(), predecessors_max));
    return all;
}

bool JobPeers::is_sound(std::string_view machine) const {
    return is_reachable(machine) && table_.machine(machine)->is_sound();
}

bool JobPeers::protects(std::initializer_list<std::string_view> addresses) const {
    return std::ranges::any_of(addresses, [this](std::string_view address) {
        return options_.access.protects(envelope::split_address(address).service);
    });
}

bool JobPeers::is_cut_off_from(std::string_view address) const {
    const envelope::Address to = envelope::split_address(address);
    const ServiceEntry* service = to.machine.empty() ? table_.service(to.service) : nullptr;
    if (service != nullptr && std::ranges::any_of(service->offers, &Offer::up)) {
        return !service->has_sound;
    }
    return availability_.machines().unreachable_since(to.service, to.machine).has_value();
}

// A tunnel has flow control from end to end, so large envelopes don't pile up at a relay. Routers with
// direct links have the certificates for it.
void JobPeers::choose_carriage(Transit& transit, const MachineEntry& to,
                               std::uint32_t earlier_tries) const {
    const bool prefers_tunnel = transit.body.size() > tunnel_bytes_min && earlier_tries % 3 != 2 &&
                                options_.direct_links && to.catalog != nullptr &&
                                to.catalog->direct;
    transit.job.carriage = prefers_tunnel ? Carriage::kept_for_tunnel : Carriage::kept;
}

void JobPeers::post(const JobPeer& to, JobNote note, base::Instant now) {
    if (to.machine == options_.machine) {
        return own_.push_back(std::move(note));
    }
    std::vector<Batch>& batches = batches_[to];
    if (batches.empty() ||
        batches.back().notes.size() >=
            std::min(note_batch_bytes, options_.terminal.max_frame / std::size_t{4})) {
        batches.emplace_back();
    }
    append_note(batches.back().notes, note);
    ++batches.back().count;
    flush_at_ = std::min(flush_at_, is_confirmation(note.verb) ? now + confirmation_delay : now);
}

void JobPeers::flush(base::Instant now) {
    flush_at_ = base::never;
    const envelope::ErrorFields notice{std::string(envelope::notice::pool_jobs), {}, {}, {}};
    for (const auto& [peer, batches] : std::exchange(batches_, {})) {
        const std::string router = envelope::make_address("router", peer.machine);
        for (std::size_t i = 0; i < batches.size() && is_reachable(peer.machine); ++i) {
            base::Bytes data;
            envelope::Packer(data).array(batches[i].count).raw(batches[i].notes);
            outlet_.originate({.destination = router, .error = &notice, .data = data}, 0, now,
                              peer.is_protected);
        }
    }
}

}  // namespace jetway::router
