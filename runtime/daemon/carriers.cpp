#include "runtime/daemon/carriers.h"

#include <array>
#include <random>

#include "runtime/daemon/clients.h"
#include "runtime/daemon/in_process.h"

namespace jetway::daemon {

namespace {
constexpr const char* of_former_ca = "its certificate is from a CA that is no longer trusted here";
constexpr int most_rounds = 8;  // in one turn, because effects can cause new effects
constexpr base::Duration slow_handshake_time = std::chrono::seconds(12);
constexpr base::Duration slow_peer_ttl = std::chrono::minutes(1);
// Every 10 s, BBR pauses for a round trip and 0.2 s. So a longer path gets it only if it is lossy.
constexpr base::Duration eager_bbr_round_trip_max = std::chrono::milliseconds(200);
constexpr std::uint32_t bbr_retransmissions_min = 3;
constexpr std::array<std::uint8_t, 9> ring_frame{
    0, 0, 0, 5, std::to_underlying(envelope::Kind::ring), 0, 0, 0, 0xc0};

// True if packets were lost between two samples, although no queue was full.
bool has_random_loss(const base::TcpStatistics& before, const base::TcpStatistics& now) {
    return now.retransmitted > before.retransmitted && now.retransmitted >= bbr_retransmissions_min &&
           std::max(before.round_trip, now.round_trip) < now.round_trip_min * 5 / 4;
}

// A machine that is refused, such as a revoked one, tries again every second.
bool is_repeated_by_peer(const base::Report& report) {
    return report.event == base::event::neighbour_refused &&
           report.level == base::Report::Level::warning;
}

// Without the address, whose port differs each time, and without the cause, which `why` implies.
std::string kind_of(const base::Report& report) {
    std::string kind = report.event;
    for (const auto& [key, value] : report.fields) {
        const bool is_cause = key == base::Cause::code_key || key == base::Cause::machine_key;
        kind += key == "address" || is_cause ? "" : " " + value;
    }
    return kind;
}

}  // namespace

Carrier::Carrier(Carriers& owner, io::Loop& loop, router::TerminalId id, std::string peer,
                 std::unique_ptr<io::Stream> stream, std::string listener)
    : owner_(owner),
      loop_(loop),
      id_(id),
      peer_(std::move(peer)),
      listener_(std::move(listener)),
      stream_(std::move(stream)) {
    const router::Connection* connection = owner.router().connections().find(id);
    if (owner.router().options().bbr && connection != nullptr &&
        connection->arrival.by != router::Entry::local_listener &&
        connection->arrival.round_trip < eager_bbr_round_trip_max) {
        stream_->request_bbr();  // only now, because a route's `congctl` overrides it on connecting
    }
    stream_->set_handler(this);
    stream_->start_reading();
}

void Carrier::write(terminal::OutputQueue& output) {
    if (stream_->busy() || !output.has_waiting()) {
        return;
    }
    const terminal::Terminal& terminal = owner_.router().connections().find(id_)->terminal;
    if (keepalive_ != terminal.keepalive()) {
        keepalive_ = terminal.keepalive();
        stream_->keep_alive(static_cast<int>(keepalive_.count()));
    }
    const std::size_t limit = terminal.unsent_limit();
    if (std::exchange(unsent_limit_, limit) != limit) {
        stream_->limit_unsent(static_cast<int>(limit));
    }
    if (std::exchange(rings_asked_, terminal.counters().rings) != terminal.counters().rings) {
        stream_->offer_ring(ring_frame);
    }
    const std::size_t before = output.waiting();
    output.take(chunks_);
    const std::size_t done = stream_->write(std::move(chunks_));
    chunks_.clear();
    unfinished_ = stream_->busy() ? before - done : 0;
    output.written(before - unfinished_);
}

base::TcpStatistics Carrier::sample_tcp() {
    const base::TcpStatistics tcp = stream_->tcp_statistics();
    const router::Connection* connection = owner_.router().connections().find(id_);
    if (owner_.router().options().bbr && connection != nullptr && connection->tcp &&
        has_random_loss(*connection->tcp, tcp)) {
        stream_->request_bbr();
    }
    return tcp;
}

void Carrier::count_written(terminal::OutputQueue& output) {
    const std::size_t left = std::min(unfinished_, stream_->unfinished_bytes());
    output.written(std::exchange(unfinished_, left) - left);
}

void Carrier::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) {
    owner_.router().on_bytes(id_, bytes, &owner, loop_.now());
}

void Carrier::on_partial_read() {
    owner_.router().on_partial_read(id_, loop_.now());
}

void Carrier::on_writable() {
    if (terminal::OutputQueue* output = owner_.router().output(id_)) {
        output->written(unfinished_);
        unfinished_ = 0;
        write(*output);
    }
}

void Carrier::on_closed(const base::Error& why) {
    owner_.report_tls(peer_, why);
    owner_.lost(id_, why.detail);
}

void Carrier::pause(bool paused) {
    if (paused) {
        stream_->stop_reading();
    } else {
        stream_->start_reading();
    }
}

void Carrier::finish() {
    stream_->stop_reading();
    stream_->shutdown_then_close();
}

Carriers::Carriers(io::Loop& loop, router::Router& router, OnReport on_report)
    : loop_(loop), router_(router), on_report_(std::move(on_report)), timer_(loop, [this] {
          // One write can take a slow listener longer than the router waits for its progress.
          for (const auto& [id, since] : router_.forwarding().backpressure.congested_services()) {
              const auto carrier = carriers_.find(id);
              if (carrier != carriers_.end() && router_.output(id) != nullptr) {
                  carrier->second->count_written(*router_.output(id));
              }
          }
          router_.on_deadline(loop_.now());
          turn();
      }) {
    loop_.on_turn_end([this] { turn(); });
    loop_.on_quick_turn_end([this] { return end_turn_quickly(); });
    router_.set_tcp_sampler([this](router::TerminalId id) {
        const auto found = carriers_.find(id);
        return found != carriers_.end() ? found->second->sample_tcp() : base::TcpStatistics{};
    });
}

Carriers::~Carriers() {
    loop_.on_turn_end({});
    loop_.on_quick_turn_end({});
    router_.set_tcp_sampler({});
}

base::Result<router::ClientRules> Carriers::admit(const router::Arrival& who,
                                                  const io::Stream& stream) const {
    return tls_ && !stream.is_trusted_by(*tls_) ? base::Error{"forbidden", of_former_ca}
                                                : router_.admit(who);
}

void Carriers::accept(router::Arrival from, std::unique_ptr<io::Stream> stream,
                      const std::string& listener) {
    carry(router_.accepted(std::move(from), loop_.now()), std::move(stream), listener);
}

void Carriers::carry(router::TerminalId id, std::unique_ptr<io::Stream> stream,
                     const std::string& listener) {
    if (id != 0) {
        const std::string peer = stream->peer_name();
        check_link_rules(id, *stream, listener);
        carriers_.emplace(
            id, std::make_unique<Carrier>(*this, loop_, id, peer, std::move(stream), listener));
    }
}

void Carriers::set_link_rules(std::optional<std::set<std::string>> plain_listeners) {
    plain_listeners_ = std::move(plain_listeners);
    for (const auto& [id, carrier] : carriers_) {
        check_link_rules(id, carrier->stream(), carrier->listener());
    }
}

void Carriers::check_link_rules(router::TerminalId id, const io::Stream& stream,
                                const std::string& listener) {
    const router::Connection* connection = router_.connections().find(id);
    if (connection == nullptr) {
        return;
    }
    const bool is_trusted = !tls_ || stream.is_trusted_by(*tls_);
    if (connection->arrival.by == router::Entry::local_listener) {
        if (!is_trusted) {
            router_.expel(id, of_former_ca, loop_.now());
        }
    } else if (!is_trusted) {
        router_.reauthenticate(id, of_former_ca, loop_.now());
    } else if (!stream.encrypted() && ((tls_ && tls_->is_from_secret()) ||
                                       (plain_listeners_ && !plain_listeners_->contains(listener) &&
                                        !connection->terminal.dialled()))) {
        router_.expel(id, "links without TLS are no longer accepted here", loop_.now());
    }
}

void Carriers::set_target(const std::string& peer, std::optional<transport::Target> target,
                          bool is_hint) {
    if (is_hint && target && target->scheme == transport::Scheme::tls) {
        hinted_.insert(peer);
    } else {
        hinted_.erase(peer);
    }
    if (target) {
        targets_.insert_or_assign(peer, std::move(*target));
    } else {
        targets_.erase(peer);
    }
}

void Carriers::attach_in_process(router::TerminalId id, InProcessClient* handler) {
    in_process_[id] = handler;
}

void Carriers::lost(router::TerminalId id, const std::string& why) {
    const auto found = carriers_.find(id);
    if (found != carriers_.end()) {
        ended_.push_back(std::move(found->second));
        carriers_.erase(found);
    }
    in_process_.erase(id);
    router_.on_closed(id, why, loop_.now());
}

void Carriers::report_tls(const std::string& peer, const base::Error& why) {
    if (why.code != "certificate" && why.code != "tls") {
        return;
    }
    const auto report = failures_.note(
        peer + ' ' + why.code + ' ' + why.detail,
        {base::Report::Level::warning, base::event::tls_failed,
         why.cause.after({{"peer", peer}, {"code", why.code}, {"why", why.detail}})},
        loop_.now());
    if (report) {
        this->report(*report);
    }
}

bool Carriers::is_handshaking(const std::string& peer) const {
    const auto dial = dials_.find(peer);
    return dial != dials_.end() && dial->second->has_connected();
}

void Carriers::note_slow(const transport::Target& target) {
    const base::Instant now = loop_.now();
    std::erase_if(slow_until_, [now](const auto& one) { return one.second <= now; });
    slow_until_[target.text()] = now + slow_peer_ttl;
}

base::Duration Carriers::extra_time(const transport::Target& target) const {
    const auto slow = slow_until_.find(target.text());
    if (slow == slow_until_.end() || loop_.now() >= slow->second) {
        return {};
    }
    // With equal timeouts, each caller would give up just when its turn in the queue has come.
    return slow_handshake_time + slow_handshake_time * (std::random_device()() % 100) / 100;
}

void Carriers::dial(std::size_t link) {
    const std::string peer = router_.options().links[link].peer;
    const auto target = targets_.find(peer);
    if (target == targets_.end()) {
        return;  // we wait for this neighbour to dial us
    }
    transport::Target limited = target->second;
    limited.endpoint.segment_bytes_max = router_.segment_limit_for(peer);
    dials_[peer] = std::make_unique<transport::Dialler>(
        loop_, std::move(limited),
        transport::Security{.tls = tls_,
                            .machine = peer,
                            .inner_tls = transport::InnerTls::offered,
                            .any_name = hinted_.contains(peer)},
        dial_timeout + extra_time(target->second),
        [this, peer, to = target->second,
         began = loop_.now()](base::Result<std::unique_ptr<io::Stream>> stream) {
            if (!stream && is_handshaking(peer)) {
                note_slow(to);
            }
            const auto mine = dials_.find(peer);
            if (mine != dials_.end()) {
                dialled_.push_back(std::move(mine->second));
                dials_.erase(mine);
            }
            const std::optional<std::size_t> index = router_.link_to(peer);
            if (!index) {
                return;  // the deployment no longer has it
            }
            if (!stream) {
                report_tls(peer, stream.error());
                router_.on_dial_failed(*index, stream.error(), loop_.now());
                return;
            }
            if (const std::vector<std::string>& names = (*stream)->certified();
                !names.empty() && !router::certifies(names, peer, router_.options()) &&
                hinted_.contains(peer)) {
                router_.on_dial_failed(
                    *index,
                    {"certificate", "dialled to reach " + peer + ", but this is " + names.front(),
                     base::Cause::of(base::cause::wrong_machine, names.front())},
                    loop_.now());
                return;
            }
            router::Arrival arrival = arrival_of(router::Entry::dialled, **stream);
            arrival.is_peer_overloaded =
                loop_.now() - began > dial_timeout + base::handshake_allowance(arrival.round_trip);
            const router::TerminalId id = router_.dialled(*index, std::move(arrival), loop_.now());
            if (id != 0) {
                check_link_rules(id, **stream);
                carriers_.emplace(
                    id, std::make_unique<Carrier>(*this, loop_, id, peer, std::move(*stream)));
            }
        },
        proxy_);
}

void Carriers::connect(const router::Router::Connect& asked) {
    const auto found = carriers_.find(asked.client);
    if (found != carriers_.end() && on_connect_) {
        std::unique_ptr<io::Stream> client = found->second->release();
        lost(asked.client, "");
        on_connect_(asked, std::move(client));
    }
}

void Carriers::close(router::TerminalId id) {
    const auto found = carriers_.find(id);
    const router::Connection* connection = router_.connections().find(id);
    if (found != carriers_.end() && connection != nullptr && connection->terminal.abandoned()) {
        found->second->reset();
    } else if (found != carriers_.end()) {
        if (terminal::OutputQueue* output = router_.output(id)) {
            found->second->write(*output);
        }
        found->second->finish();
    }
    const auto within = in_process_.find(id);
    if (within != in_process_.end()) {
        if (terminal::OutputQueue* output = router_.output(id)) {
            within->second->take(*output);
        }
        within->second->on_closed();
    }
    lost(id, "");
}

void Carriers::write(const std::vector<router::TerminalId>& terminals) {
    for (const router::TerminalId id : terminals) {
        terminal::OutputQueue* output = router_.output(id);
        if (output == nullptr) {
            continue;
        }
        if (const auto carrier = carriers_.find(id); carrier != carriers_.end()) {
            carrier->second->write(*output);
        } else if (const auto within = in_process_.find(id); within != in_process_.end()) {
            within->second->take(*output);
        }
    }
}

void Carriers::carry_out(const router::Router::Effects& effects) {
    for (const base::Report& report : effects.reports) {
        if (!is_repeated_by_peer(report)) {
            on_report_(report);
        } else if (const auto rare = failures_.note(kind_of(report), report, loop_.now())) {
            on_report_(*rare);
        }
    }
    for (const std::size_t link : effects.dials) {
        dial(link);
    }
    for (const router::Router::InstanceProbe& probe : effects.probes) {
        if (on_probe_) {
            on_probe_(probe);
        }
    }
    for (const router::Router::Connect& asked : effects.connects) {
        connect(asked);
    }
    if (on_effects_) {
        on_effects_(effects);
    }
    write(effects.writes);
    for (const router::Backpressure::Pause& pause : effects.pauses) {
        if (const auto carrier = carriers_.find(pause.service); carrier != carriers_.end()) {
            carrier->second->pause(pause.pause);
        }
    }
    for (const router::TerminalId id : effects.closes) {
        close(id);
    }
}

// Returns false if a whole turn() is needed. The timer only moves forward here: if it comes too
// early, that costs one turn.
bool Carriers::end_turn_quickly() {
    if (in_turn_ || (!router_.has_only_forwarded() && !turn_streams())) {
        return false;
    }
    in_turn_ = true;
    router_.take_writes(writes_, loop_.now());
    write(writes_);
    writes_.clear();
    in_turn_ = false;
    if (router_.has_writes() || !router_.has_only_forwarded() ||
        !before_effects_.can_be_skipped() || !after_turn_.can_be_skipped()) {
        return false;
    }
    if (router_.unmeasured() > 0) {
        router_.turn_took(loop_.since_now());
    }
    if (const base::Instant deadline = router_.forwarding_deadline(); deadline < timer_.at()) {
        timer_.set(deadline);
    }
    return true;
}

// Returns true if only writes are left to do.
bool Carriers::turn_streams() {
    if (!router_.has_only_streamed()) {
        return false;
    }
    in_turn_ = true;
    bool more = true;
    for (int round = 0; more && round < most_rounds; ++round) {
        if (!before_effects_.can_be_skipped()) {
            before_effects_.run();
        }
        if (auto streams = router_.turn_streams(loop_.now()); !streams.empty()) {
            router::Router::Effects effects;
            effects.streams = std::move(streams);
            carry_out(effects);
        }
        more = has_stream_news();
    }
    in_turn_ = false;
    const base::Instant deadline = router_.streaming_deadline();
    if (deadline < timer_.at()) {
        timer_.set(deadline);
    }
    return deadline > loop_.now() && router_.has_only_forwarded();
}

void Carriers::turn() {
    if (in_turn_) {
        return;
    }
    in_turn_ = true;
    bool more = true;
    for (int round = 0; more && round < most_rounds; ++round) {
        if (before_effects_.run) {
            before_effects_.run();
        }
        router_.end_turn(loop_.now());
        const router::Router::Effects effects = router_.take_effects();
        carry_out(effects);
        more = !effects.dials.empty() || !effects.writes.empty() || !effects.closes.empty() ||
               !effects.connects.empty() || !effects.tunnels.empty() ||
               !effects.direct_dials.empty() || has_stream_news();
    }
    if (router_.unmeasured() > 0) {
        router_.turn_took(loop_.since_now());
    }
    // In-process services can keep each other busy for ever. So the sockets get a turn in between.
    timer_.set(more ? loop_.now() : router_.next_deadline());
    ended_.clear();
    dialled_.clear();
    in_turn_ = false;
    if (after_turn_.run) {
        after_turn_.run();
    }
    if (has_stream_news()) {
        timer_.set(loop_.now());
    }
}

bool Carriers::has_stream_news() const {
    return router_.stream_ends().has_news() || !before_effects_.can_be_skipped();
}

}  // namespace jetway::daemon
