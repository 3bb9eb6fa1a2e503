#include "runtime/daemon/clients.h"

#include <map>

#include "base/address.h"
#include "router/connections/client_admission.h"
#include "runtime/io/tls/certificate.h"

namespace jetway::daemon {

router::Arrival arrival_of(router::Entry by, const io::Stream& stream) {
    router::Arrival arrival{.by = by, .peer_address = stream.peer_name()};
    if (const io::PeerCredentials peer = stream.peer_credentials(); peer.known) {
        arrival.user = {.uid = peer.uid, .gid = peer.gid, .groups = peer.groups, .pid = peer.pid};
    }
    arrival.encrypted = stream.encrypted();
    arrival.certified = stream.certified();
    if (const io::Certificate* certificate = stream.peer_certificate()) {
        arrival.certificate_key = certificate->key;
        arrival.certified_since = certificate->not_before;
        arrival.certified_until = certificate->not_after;
        arrival.claims = envelope::read_claims(certificate->uris);
    }
    if (by != router::Entry::local_listener) {
        arrival.round_trip = stream.tcp_statistics().round_trip;
        arrival.own_address = stream.local_name();
        const auto dialler = base::parse_address(
            by == router::Entry::dialled ? arrival.own_address : arrival.peer_address);
        arrival.dial_port = dialler ? dialler->port : std::uint16_t{0};
    }
    return arrival;
}

router::Arrival arrival_of_client(const io::Stream& stream, io::LocalPeers& peers) {
    constexpr std::uint32_t unknown_group = UINT32_MAX;
    router::Arrival who = arrival_of(router::Entry::local_listener, stream);
    if (const std::optional<uid_t> user = who.user ? std::nullopt : peers.user_of(stream)) {
        who.tcp_user = {.uid = *user, .gid = unknown_group};
    }
    return who;
}

router::Refused why_not_trusted(const router::LocalAccounts& accounts, const io::Stream& stream,
                                io::LocalPeers& peers) {
    return router::why_not_trusted(accounts, arrival_of_client(stream, peers));
}

router::Arrival with_write_right(router::Arrival who, bool write,
                                 const router::ClientRules& rules) {
    who.in_process =
        write && !who.user && (!rules || (rules->why_no_offers.empty() && !rules->member));
    return who;
}

std::optional<std::size_t> choose_to_leave(const std::vector<Seat>& seats, std::string_view owner) {
    std::map<std::string_view, std::size_t> by_owner;
    for (const Seat& seat : seats) {
        ++by_owner[seat.owner];
    }
    const std::size_t has = by_owner[owner];
    std::optional<std::size_t> chosen;
    const auto goes_before = [&](const Seat& one, const Seat& other) {
        const bool busy = one.idle_since == base::never;
        if (busy != (other.idle_since == base::never)) {
            return !busy;
        }
        const std::size_t ones = by_owner[one.owner];
        const std::size_t others = by_owner[other.owner];
        return ones != others ? ones > others : one.idle_since < other.idle_since;
    };
    for (std::size_t i = 0; i < seats.size(); ++i) {
        const bool busy = seats[i].idle_since == base::never;
        if (by_owner[seats[i].owner] >= has + (busy ? 2 : 0) &&
            (!chosen || goes_before(seats[i], seats[*chosen]))) {
            chosen = i;
        }
    }
    return chosen;
}

ClientStream::ClientStream(io::Loop& loop, std::unique_ptr<io::Stream> stream,
                           io::StreamHandler& handler, base::Duration patience,
                           std::function<void()> on_stalled)
    : loop_(loop),
      stream_(std::move(stream)),
      patience_(patience),
      on_stalled_(std::move(on_stalled)),
      timer_(loop, [this] { check_progress(); }) {
    stream_->set_handler(&handler);
    stream_->start_reading();
}

void ClientStream::write(base::Bytes bytes) {
    if (bytes.empty()) {
        return;
    }
    std::vector<io::WriteChunk> chunks(1);
    chunks[0].own = std::move(bytes);
    stream_->write(std::move(chunks));
    unwritten_ = stream_->unfinished_bytes();
    progress_at_ = loop_.now();
    if (busy() && !timer_.is_set()) {
        timer_.set(progress_at_ + patience_);
    }
}

void ClientStream::end(std::string_view last_words) {
    const base::ByteView bytes = base::as_bytes(last_words);
    stream_->end_with({bytes.begin(), bytes.end()}, std::chrono::seconds(2));
}

void ClientStream::read_while(bool wanted) {
    if (std::exchange(reading_, wanted) == wanted) {
        return;
    }
    if (wanted) {
        stream_->start_reading();
    } else {
        stream_->stop_reading();
    }
}

// Writes don't reset the timer, so it can fire while a later write is still in time.
void ClientStream::check_progress() {
    if (!busy()) {
        return;
    }
    const std::size_t left = stream_->unfinished_bytes();
    if (std::exchange(unwritten_, left) != left) {
        progress_at_ = loop_.now();
    }
    if (loop_.now() - progress_at_ < patience_) {
        timer_.set(progress_at_ + patience_);
        return;
    }
    stream_->close();
    on_stalled_();
}

}  // namespace jetway::daemon
