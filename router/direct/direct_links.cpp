#include "router/direct/direct_links.h"

#include <algorithm>
#include <array>

#include "envelope/announce.h"

namespace jetway::router {

using envelope::DirectNotice;

namespace {

constexpr base::Duration direct_measure_interval = std::chrono::milliseconds(50);
constexpr base::Duration direct_measure_timeout = std::chrono::seconds(2);
constexpr base::Duration direct_switch_interval = std::chrono::milliseconds(10);
constexpr base::Duration direct_watch_interval = std::chrono::seconds(1);
constexpr base::Duration marker_interval = std::chrono::milliseconds(500);
// Heavy senders wait while relays deliver their backlog. After that, all senders wait, but briefly.
constexpr base::Duration heavy_backlog_timeout = std::chrono::seconds(60);
constexpr base::Duration backlog_timeout = std::chrono::milliseconds(500);
constexpr base::Duration race_period = std::chrono::seconds(3);
constexpr int lost_periods_max = 2;
constexpr std::uint64_t loaded_period_bytes = 48'000;
// A link this long gets its second connection at once. A transfer would lose seconds by moving to it.
constexpr base::Duration eager_round_trip_min = std::chrono::milliseconds(50);
// A link that can't be a last path still outlasts the restart of a relay.
constexpr base::Duration unrouted_timeout = std::chrono::seconds(10);

constexpr std::uint64_t route_probe_bit = std::uint64_t{1} << 62U;  // PathRace counts from 1
// TCP's backoff can double the time of an interruption. A longer wait could deliver an envelope whose
// copy DuplicateWatch has forgotten.
constexpr base::Duration suspended_timeout = std::chrono::seconds(55);

constexpr std::string_view retired_code = "retired";
constexpr std::string_view slower_than_routed = "the direct link is slower than the routed path";

// A large envelope would have to start again on the other path. The tunnel crosses the direct link.
bool has_transfer(const Neighbour& direct, const Neighbour* tunnel) {
    return direct.reassembly.bytes() > 0 ||
           (tunnel != nullptr &&
            (tunnel->reassembly.bytes() > 0 ||
             (tunnel->fair_queue.envelopes() > 0 && tunnel->kept_bytes() > 0)));
}

std::uint64_t stream_bytes(const Traffic& traffic, std::string_view machine) {
    const Traffic::Link* counts = traffic.find_link(machine);
    return counts != nullptr ? counts->streams.sent.bytes + counts->streams.delivered.bytes : 0;
}

// True if the link's streams can have caused its delay. Their Budget bounds the queue on the line.
// A PING can wait much longer behind their bytes in the socket, so TCP's round trip counts, too.
bool streams_explain(const PathRace& race, const Neighbour& link,
                     const ConnectionTable& connections) {
    constexpr base::Duration slack = std::chrono::milliseconds(100);
    const Connection* own = connections.find(link.terminal);
    const Connection* second = connections.find(link.stream_terminal);
    const std::optional<base::TcpStatistics>& tcp = (second != nullptr ? second : own)->tcp;
    base::Duration delay = race.direct().value_or(base::Duration{});
    if (tcp && tcp->round_trip > base::Duration{}) {
        delay = std::min(delay, tcp->round_trip);
    }
    return delay <= 4 * own->terminal.round_trip().least() + slack;
}

}  // namespace

std::string_view phase_name(DirectLinks::Phase phase) {
    constexpr std::array<std::string_view, 5> names = {"measuring", "switching", "up", "closing",
                                                       "suspended"};
    return names[static_cast<std::size_t>(phase)];
}

bool DirectLinks::has_sound_route(std::string_view machine) const {
    const gossip::LearnedRoute* route = gossip_.selected(machine);
    return route != nullptr && !gossip::is_suspect(route->cost) &&
           route->link != links_.find(machine)->second.id;
}

// An idle route can look sound long after its relay has lost power. Returns true once it has carried
// a probe and its echo.
bool DirectLinks::confirm_route(Link& link, const std::string& machine, base::Instant now) {
    if (!has_sound_route(machine)) {
        link.route_probe = 0;
        return false;
    }
    if (link.route_probe == 0) {
        link.route_probe = route_probe_bit | ++markers_;
        link.route_probe_at = now;
        link.has_route_answered = false;
    }
    if (!link.has_route_answered && now >= link.route_probe_at) {
        link.route_probe_at = now + marker_interval;
        listener_.send(machine, {.kind = DirectNotice::Kind::probe, .number = link.route_probe});
    }
    return link.has_route_answered;
}

// --- A link begins

bool DirectLinks::has_chosen(const std::string& machine) const {
    return is_leader(machine) &&
           (has(machine) ||
            std::ranges::any_of(greeting_, [&](const auto& one) { return one.second == machine; }));
}

TerminalId DirectLinks::on_connected(const std::string& machine, Arrival arrival,
                                     base::Instant now) {
    if (has_chosen(machine) || !certifies(arrival.certified, machine, of_.options) ||
        !of_.limits.allows_dialled(owner_of(arrival), now)) {
        return 0;
    }
    Connection* connection = of_.connections.open(of_.options.terminal, "direct-" + machine,
                                                  terminal::Type::network, std::move(arrival), now);
    if (connection == nullptr) {
        return 0;
    }
    connection->kind = LinkKind::direct;
    connection->terminal.set_keepalive(Peering::nat_keepalive);
    of_.limits.on_dialled(*connection);
    envelope::Hello hello = our_hello(of_.options);
    hello.direct = hello.last_path = true;
    connection->terminal.say_hello(hello, now);
    of_.connections.list_for_write(*connection);
    of_.connections.arm(*connection);
    greeting_[connection->terminal.id()] = machine;
    return connection->terminal.id();
}

bool DirectLinks::on_hello(Connection& connection, const envelope::Hello& hello,
                           base::Instant now) {
    const std::string& peer = hello.machine_id;
    const auto dialled = greeting_.extract(connection.terminal.id());
    if (hello.role != envelope::Role::router || !hello.direct || hello.for_streams ||
        !certifies(connection.arrival.certified, peer, of_.options) ||
        (dialled && dialled.mapped() != peer)) {
        listener_.close(connection, "forbidden", "its certificate or its HELLO is another's");
        return false;
    }
    if (!dialled && has_chosen(peer)) {
        listener_.close(connection, "duplicate", "the other connection is kept");
        return false;
    }
    if (!dialled && !of_.limits.allows_router(connection, peer, now)) {
        return false;
    }
    if (const Neighbour* old = peering_.neighbours().direct_to(peer)) {
        listener_.close(*of_.connections.find(old->terminal), "duplicate", "there is a newer link");
    }
    if (!dialled) {
        envelope::Hello ours = our_hello(of_.options);
        ours.direct = ours.last_path = true;
        connection.terminal.say_hello(ours, now);
    }
    add(connection, hello, now);
    return true;
}

void DirectLinks::add(Connection& connection, const envelope::Hello& hello, base::Instant now) {
    Neighbour& link = peering_.neighbours().add_direct(hello.machine_id);
    link.name = "direct-" + link.machine;
    link.terminal = connection.terminal.id();
    link.since = now;
    link.incarnation = hello.incarnation;
    link.max_frame = hello.max_frame;
    link.is_opening = true;
    link.takes_records = hello.last_path;
    link.certificate = connection.arrival.certificate();
    connection.neighbour = link.id;
    connection.terminal.accept(link.name, hello);
    of_.limits.on_greeted(connection, link);
    connection.terminal.probe(now);
    of_.connections.list_for_write(connection);
    of_.connections.arm(connection);
    links_[link.machine] = {.id = link.id,
                            .phase_at = now,
                            .review_at = now + direct_measure_interval,
                            .used_at = now,
                            .routed_at = now,
                            .marker = ++markers_};
    if (hello.last_path) {
        last_paths_.add(link, connection.terminal.liveness().heartbeat_interval(), now);
    }
}

// --- Events

void DirectLinks::send_frame(Connection& connection, const DirectNotice& notice,
                             base::Instant now) {
    connection.terminal.send_control(envelope::Kind::direct, envelope::write_direct_notice(notice),
                                     now);
    of_.connections.list_for_write(connection);
}

void DirectLinks::on_frame(Connection& connection, base::ByteView body, base::Instant now) {
    const std::optional<DirectNotice> notice = envelope::read_direct_notice(body);
    Neighbour* neighbour = peering_.neighbours().find(connection.neighbour);
    if (!notice || neighbour == nullptr) {
        ++connection.terminal.counters().skipped;
        return;
    }
    Link& link = links_.at(neighbour->machine);
    if (notice->kind == DirectNotice::Kind::stop) {
        // Closing now would drop our own final ACK if it waits behind large envelopes.
        neighbour->has_final_ack = true;
        retire(neighbour->machine, notice->is_useless ? Ending::useless : Ending::routine,
               envelope::as_printable(notice->why, envelope::max_reason), now);
        send_frame(connection, {.kind = DirectNotice::Kind::stopped}, now);
    } else if (notice->kind == DirectNotice::Kind::stopped && neighbour->has_final_ack) {
        listener_.close(connection, retired_code, link.why);
    } else if (notice->kind == DirectNotice::Kind::arrived && notice->number == link.marker) {
        link.has_marker_arrived = link.has_marker_arrived || !notice->is_doubtful;
        if (notice->is_doubtful) {
            link.doubtful_since = std::min(link.doubtful_since, now);
            link.marker_at = std::min(link.marker_at, now + direct_measure_interval);
        }
        link.review_at = now;
    } else if (link.phase != Phase::retiring) {
        streams_.on_notice(*neighbour, *notice);
    }
}

void DirectLinks::on_notice(const std::string& machine, const DirectNotice& notice,
                            base::Instant now) {
    const auto found = links_.find(machine);
    if (notice.kind == DirectNotice::Kind::probe) {
        listener_.send(machine, {.kind = DirectNotice::Kind::echo, .number = notice.number});
    } else if (found != links_.end() && notice.kind == DirectNotice::Kind::echo) {
        found->second.race.on_echo(notice.number, now);
        if (notice.number == found->second.route_probe) {
            found->second.has_route_answered = true;
            found->second.review_at = now;
        }
    } else if (found != links_.end()) {
        send_frame(*of_.connections.find(peering_.neighbours().find(found->second.id)->terminal),
                   {.kind = DirectNotice::Kind::arrived,
                    .number = notice.number,
                    .is_doubtful = notice.is_doubtful},
                   now);
    }
}

void DirectLinks::review(Connection& connection, base::Instant now) {
    Neighbour* neighbour = peering_.neighbours().find(connection.neighbour);
    if (neighbour == nullptr || !connection.terminal.up()) {
        return;
    }
    Link& link = links_.at(neighbour->machine);
    const terminal::RoundTrip& round_trip = connection.terminal.round_trip();
    if (connection.round_trips_seen != round_trip.samples()) {
        link.race.on_direct(round_trip.last());
    }
    peering_.measure(*neighbour, connection, now);
    if (streams_.owns(connection)) {
        return streams_.review(*neighbour, connection);
    }
    if (link.phase == Phase::measuring || connection.terminal.silent() || neighbour->is_suspect) {
        link.review_at = now;
    }
}

bool DirectLinks::outlasts_silence(const Connection& connection, base::Instant now) {
    Neighbour* neighbour = peering_.neighbours().find(connection.neighbour);
    if (neighbour == nullptr || !connection.terminal.silent() || streams_.owns(connection)) {
        return false;
    }
    Link& link = links_.at(neighbour->machine);
    if (link.phase == Phase::in_use && gossip_.is_announced_back(link.id)) {
        link.phase = Phase::suspended;
        link.phase_at = now;
        neighbour->streams = false;
        listener_.on_suspended(*neighbour);
    }
    return link.phase == Phase::suspended;
}

void DirectLinks::review_soon(std::string_view machine, base::Instant now) {
    if (const auto found = links_.find(machine); found != links_.end()) {
        found->second.review_at = now;
    }
}

void DirectLinks::check(std::string_view machine, base::Instant now) {
    if (const Neighbour* link = peering_.neighbours().direct_to(machine)) {
        Connection& connection = *of_.connections.find(link->terminal);
        connection.terminal.hurry(now);
        of_.connections.list_for_write(connection);
        of_.connections.arm_if_earlier(connection);
    }
}

void DirectLinks::note_use(std::string_view machine, base::Instant now) {
    if (const auto found = links_.find(machine); found != links_.end()) {
        found->second.used_at = now;
        const Neighbour& link = *peering_.neighbours().find(found->second.id);
        if (link.streams && !link.is_suspect && found->second.phase != Phase::retiring) {
            streams_.want(link);
        }
    }
}

// --- The phases

void DirectLinks::on_deadline(base::Instant now) {
    if (links_.empty()) {
        return;
    }
    streams_.turn();
    std::vector<std::string> due;
    for (const auto& [machine, link] : links_) {
        if (link.review_at <= now) {
            due.push_back(machine);
        }
    }
    for (const std::string& machine : due) {
        review(machine, now);
    }
}

base::Instant DirectLinks::next_deadline() const {
    base::Instant next = links_.empty() ? base::never : streams_.rendezvous().next_deadline();
    for (const auto& [machine, link] : links_) {
        next = std::min(next, link.review_at);
    }
    return next;
}

void DirectLinks::review(const std::string& machine, base::Instant now) {
    const auto found = links_.find(machine);
    if (found == links_.end()) {
        return;
    }
    Link& link = found->second;
    Neighbour& neighbour = *peering_.neighbours().find(link.id);
    Connection& connection = *of_.connections.find(neighbour.terminal);
    const bool is_silent = connection.terminal.silent();
    if (is_silent && streams_.excuses_silence(neighbour)) {
        link.review_at = now + direct_measure_interval;
        return;
    }
    if (link.phase == Phase::suspended && !is_silent) {
        link.phase = Phase::in_use;
        link.routed_at = now;
        neighbour.streams = true;
        last_paths_.resume(neighbour, now);
        listener_.on_phase(neighbour, link.phase);
    } else if (link.phase == Phase::suspended && now - link.phase_at >= suspended_timeout) {
        return give_up(link, connection);
    }
    if (std::exchange(neighbour.is_suspect, is_silent) != is_silent) {
        link.route_probe = 0;
        last_paths_.on_suspect_changed(neighbour, now);
    } else if (!is_silent &&
               (now - link.used_at < idle_timeout || last_paths_.is_needed(machine))) {
        link.route_probe = 0;
    }
    link.review_at = std::min(now + direct_watch_interval, last_paths_.review(neighbour, now));
    if (gossip_.selected(machine) != nullptr && !last_paths_.may_be_excluded(machine)) {
        link.routed_at = now;
    }
    if (is_silent) {
        confirm_route(link, machine, now) ? give_up(link, connection)
                                          : listener_.on_silent(neighbour);
    } else if (link.phase == Phase::retiring) {
        if (now - link.phase_at >= of_.options.terminal.dead_after) {
            listener_.close(connection, "silent", "`stop` was not answered in time");
        }
    } else if (now - link.routed_at >= unrouted_timeout) {
        retire(machine, Ending::routine, "the mesh has no route between the two machines", now);
    } else if (link.phase == Phase::measuring) {
        measure(link, neighbour, connection, now);
    } else if (link.phase == Phase::switching) {
        go_on_switching(link, neighbour, connection, now);
    } else {
        watch(link, neighbour, now);
    }
}

void DirectLinks::measure(Link& link, Neighbour& neighbour, Connection& connection,
                          base::Instant now) {
    const bool has_passed_size = MtuCheck::probe(connection, neighbour.max_frame, of_.options, now);
    of_.connections.list_for_write(connection);
    if ((has_passed_size && link.race.is_direct_ahead(false, now)) ||
        last_paths_.is_needed(neighbour.machine)) {
        link.phase = Phase::switching;
        link.phase_at = link.marker_at = now;
        neighbour.streams = neighbour.is_draining = true;
        listener_.on_phase(neighbour, link.phase);
        return go_on_switching(link, neighbour, connection, now);
    }
    const std::optional<base::Duration> direct = link.race.direct();
    if (direct && now - link.phase_at >= direct_measure_timeout + 4 * *direct) {
        if (!has_passed_size) {
            return give_up(link, connection);
        }
        return retire(neighbour.machine, Ending::useless, std::string(slower_than_routed), now);
    }
    link.review_at = now + direct_measure_interval;
    if (!link.race.has_probed() && direct) {
        listener_.send(neighbour.machine,
                       {.kind = DirectNotice::Kind::probe, .number = link.race.begin_probe(now)});
    }
    // The first answers may have waited for a busy machine.
    if (now >= link.period_at && !connection.terminal.liveness().is_waiting()) {
        link.period_at = now + direct_measure_interval;
        connection.terminal.probe(now);
        of_.connections.list_for_write(connection);
        of_.connections.arm_if_earlier(connection);
    }
}

// A tunnel has its own acknowledgements. And order isn't promised across a suspect route.
void DirectLinks::go_on_switching(Link& link, Neighbour& neighbour, Connection& connection,
                                  base::Instant now) {
    const std::string& machine = neighbour.machine;
    const Neighbour* tunnel = peering_.neighbours().tunnel_to(machine);
    if (neighbour.is_draining && link.has_marker_arrived &&
        (tunnel == nullptr || !tunnel->fair_queue.has_shares())) {
        neighbour.is_draining = link.has_marker_arrived = false;
        link.marker = ++markers_;
        link.phase_at = link.marker_at = now;
        link.doubtful_since = base::never;
    }
    if ((link.has_marker_arrived && (tunnel == nullptr || tunnel->kept_bytes() == 0)) ||
        !has_sound_route(machine)) {
        link.phase = Phase::in_use;
        link.phase_at = link.period_at = now;
        link.race.begin_period();
        neighbour.is_opening = neighbour.is_draining = false;
        neighbour.heavy_senders.clear();
        connection.terminal.resume(neighbour.session, 0, now);
        neighbour.fair_queue.on_new_connection();
        check(machine, now);
        return listener_.on_phase(neighbour, link.phase);
    }
    const bool has_backlog = !link.has_marker_arrived && link.doubtful_since != base::never &&
                             now - link.doubtful_since >= backlog_timeout;
    if (neighbour.is_draining
            ? now - link.phase_at >= heavy_backlog_timeout && !has_transfer(neighbour, tunnel)
            : has_backlog || now - link.phase_at >= of_.options.terminal.dead_after) {
        return retire(machine, Ending::useless, "earlier envelopes still wait at a relay", now);
    }
    link.review_at = now + direct_switch_interval;
    if (!link.has_marker_arrived && now >= link.marker_at) {
        // The other router may not have had our HELLO when the first marker came.
        link.marker_at =
            now + std::clamp(now - link.phase_at, direct_measure_interval, marker_interval);
        listener_.send(machine, {.kind = DirectNotice::Kind::marker, .number = link.marker});
    }
}

void DirectLinks::watch(Link& link, const Neighbour& neighbour, base::Instant now) {
    const std::string& machine = neighbour.machine;
    if (neighbour.stream_terminal == 0 && neighbour.round_trip >= eager_round_trip_min) {
        streams_.want(neighbour);
    }
    const std::uint64_t carried =
        neighbour.forwarded + neighbour.envelopes_in + neighbour.reassembly.bytes();
    if (std::exchange(link.carried, carried) != carried || neighbour.kept_bytes() > 0) {
        link.used_at = now;
    }
    if (last_paths_.is_needed(machine)) {
        return;
    }
    if (now - link.used_at >= idle_timeout && confirm_route(link, machine, now)) {
        return retire(machine, Ending::routine, "it is idle", now);
    }
    const gossip::LearnedRoute* route = gossip_.selected(machine);
    if (route == nullptr || gossip::is_suspect(route->cost)) {
        return;
    }
    const std::uint16_t loss = neighbour.quality.loss_penalty();
    if (of_.options.gossip.link_quality && route->cost - route->hops < loss) {
        return retire(machine, Ending::useless, "the direct link loses packets", now);
    }
    if (now - link.period_at >= race_period &&
        (link.race.has_probed() || !link.race.direct() || link.race.is_direct_ahead(false, now))) {
        const DirectStreams::Bytes both = streams_.bytes_of(neighbour);
        const std::uint64_t bytes = both.in + both.out;
        const bool is_loaded =
            bytes - std::exchange(link.period_bytes, bytes) > loaded_period_bytes;
        const std::uint64_t streamed = stream_bytes(of_.traffic, machine);
        // A large envelope makes the link look slow, and so do streams.
        const bool is_busy =
            (streamed - std::exchange(link.period_stream_bytes, streamed) > loaded_period_bytes &&
             streams_explain(link.race, neighbour, of_.connections)) ||
            neighbour.fair_queue.envelopes() > 0 ||
            has_transfer(neighbour, peering_.neighbours().tunnel_to(machine));
        const bool has_lost =
            !is_busy && link.race.direct() && !link.race.is_direct_ahead(is_loaded, now);
        link.lost_periods = has_lost ? link.lost_periods + 1 : 0;
        link.period_at = now;
        link.race.begin_period();
        if (link.lost_periods >= lost_periods_max) {
            retire(machine, Ending::useless, std::string(slower_than_routed), now);
        }
    } else if (link.race.direct() && !link.race.has_probed() &&
               !link.race.is_direct_ahead(false, now)) {
        listener_.send(machine,
                       {.kind = DirectNotice::Kind::probe, .number = link.race.begin_probe(now)});
    }
}

// --- A link ends

void DirectLinks::give_up(Link& link, Connection& connection) {
    link.drops_large_packets = link.phase == Phase::measuring &&
                               connection.terminal.size_probe() != terminal::SizeProbe::answered;
    const std::string_view why = link.drops_large_packets
                                     ? "the direct link passes small packets only"
                                     : "the direct link fell silent";
    connection.terminal.abandon(why);
    listener_.close(connection, "", why);
}

// The ACK before `stop` is final, because this end ignores all later envelopes.
void DirectLinks::retire(const std::string& machine, Ending ending, const std::string& why,
                         base::Instant now) {
    const auto found = links_.find(machine);
    if (found == links_.end() || found->second.phase == Phase::retiring) {
        return;
    }
    Link& link = found->second;
    link.phase = Phase::retiring;
    link.phase_at = now;
    link.ending = ending;
    link.why = why;
    Connection& connection = *of_.connections.find(peering_.neighbours().find(link.id)->terminal);
    peering_.acknowledge(connection, now);
    connection.terminal.ignore_envelopes();
    send_frame(
        connection,
        {.kind = DirectNotice::Kind::stop, .why = why, .is_useless = ending == Ending::useless},
        now);
    check(machine, now);
}

void DirectLinks::on_ended(const Connection& connection) {
    if (streams_.owns(connection)) {
        return streams_.on_ended(connection);
    }
    greeting_.erase(connection.terminal.id());
    Neighbour* neighbour = peering_.neighbours().find(connection.neighbour);
    if (neighbour == nullptr) {
        return;
    }
    const auto ended = links_.extract(neighbour->machine);
    const Link& link = ended.mapped();
    const terminal::Terminal& terminal = connection.terminal;
    const bool is_orderly = neighbour->has_final_ack;
    of_.traffic.ended(*neighbour);
    listener_.on_down(
        peering_.neighbours().remove(link.id),
        is_orderly                 ? link.ending
        : link.drops_large_packets ? Ending::useless
                                   : Ending::broken,
        is_orderly ? link.why
                   : envelope::as_printable(terminal.closing_message(), envelope::max_reason));
}

std::vector<DirectLinks::View> DirectLinks::all() const {
    std::vector<View> views;
    views.reserve(links_.size());
    for (const auto& [machine, link] : links_) {
        views.push_back({*peering_.neighbours().find(link.id), link.phase});
    }
    return views;
}

}  // namespace jetway::router
