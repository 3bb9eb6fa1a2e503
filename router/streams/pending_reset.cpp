// The part of Streams that lets a reset wait for the bytes before it. A server that refuses an
// upload sends its reason and closes, and over TCP its client can read that reason.
#include "router/streams/streams.h"

namespace jetway::streams {

namespace {

constexpr base::Duration progress_check_interval = std::chrono::milliseconds(250);
// A program that sends and doesn't read may be blocked in a write, which only the reset ends.
constexpr base::Duration blocked_writer_timeout = std::chrono::seconds(2);
constexpr base::Duration slow_reader_timeout = std::chrono::seconds(60);
// All data has come with its end, and the sender's router has left in the belief that it arrives.
constexpr base::Duration whole_data_timeout = std::chrono::hours(1);

constexpr base::Duration congested_round_trip = std::chrono::seconds(1);

std::size_t undelivered(const Stream& stream) {
    if (stream.broken) {
        return stream.end.in().unread();
    }
    const Outgoing& out = stream.end.out();
    return out.kept() + (out.ended() && !out.is_done() ? 1 : 0);
}

std::unique_ptr<Stream::PendingReset> pending(base::Error why) {
    return std::make_unique<Stream::PendingReset>(Stream::PendingReset{.why = std::move(why)});
}

}  // namespace

void Streams::reset_after_sent(StreamId id, const base::Error& why) {
    if (Stream* stream = find(id)) {
        stream->pending_reset = stream->broken ? nullptr : pending(why);
        passed_on(id, stream->end.in().unread());
    }
}

void Streams::on_reset(Stream& stream, base::Error why) {
    break_off(stream, std::move(why));
    if (stream.broken && undelivered(stream) > 0) {
        stream.pending_reset = pending(*stream.broken);
        settle(stream);
    }
}

// Lets the reset take effect when all bytes are delivered, or when they make no progress.
void Streams::settle_pending_reset(Stream& stream) {
    Stream::PendingReset& reset = *stream.pending_reset;
    const std::size_t left = undelivered(stream);
    const bool waits_for_reader =
        stream.broken || (stream.end.out().is_blocked() && stream.end.out().under_way() == 0);
    const bool reader_sends = reset.reader_sends || (stream.broken && stream.end.out().kept() > 0);
    const bool is_whole =
        stream.broken && !reset.why.code.starts_with('E') && stream.end.in().is_done();
    const base::Duration reader_timeout = reader_sends ? blocked_writer_timeout
                                          : is_whole   ? whole_data_timeout
                                                       : slow_reader_timeout;
    // On a congested path, the stream's turn may come only after a round trip for each other stream.
    const base::Duration round_trip = stream.peer->budget.round_trip();
    // Two ends that both reset answer each other without progress, so the long timeout of tunnels doesn't apply.
    const bool may_be_mutual = stream.unanswered_since == base::never &&
                               round_trip < congested_round_trip &&
                               (reader_sends || stream.end.out().kept() == 0);
    const base::Duration path_timeout = stream.has_outage_timeout() || !may_be_mutual
                                            ? timeout_for(stream)
                                            : std::min(timeout_for(stream), 4 * options_.patience);
    const auto turns = static_cast<int>(stream.peer->streams.size());
    const base::Duration timeout = waits_for_reader ? reader_timeout + 2 * round_trip
                                                    : path_timeout + (2 + turns) * round_trip;
    if (left > 0 && reset.checked_at - reset.progress_at < timeout) {
        const base::Instant next = reset.checked_at + progress_check_interval;
        deadlines_.set(stream.end.number(), stream.deadline, std::min(stream.deadline, next));
        return;
    }
    if (!stream.broken && stream.end.state() != End::State::finished) {
        ++counters_.broken;
        send_reset(stream.peer->machine, stream.end.other(), stream.end.number(), reset.why);
        stream.broken = std::move(reset.why);
    }
    stream.pending_reset = nullptr;
}

// Called at deadlines, because the calls of a program don't say what time it is.
void Streams::check_progress(Stream& stream) const {
    Stream::PendingReset& reset = *stream.pending_reset;
    const std::size_t left = undelivered(stream);
    reset.checked_at = now_;
    if (left < reset.undelivered) {
        reset.undelivered = left;
        reset.progress_at = now_;
    }
}

}  // namespace jetway::streams
