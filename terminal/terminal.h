// Terminal: one connection of a router, as a state machine. It has no socket: its owner passes in
// the received bytes, and writes out the queue.
//
//   opened ──peer's HELLO──► greeted ──accept()──► up ──close(), fault, silence──► closing
//     │                                                                               ▲
//     └─────────────── no HELLO in time, fault, GOODBYE ──────────────────────────────┘
//
// Promises: before the peer's HELLO it accepts only HELLO and GOODBYE, and later no second HELLO.
// It answers PING. A peer that breaks the protocol gets the GOODBYE that docs/protocol.md names.
// The queue is limited: an envelope that doesn't fit is refused, and a peer that reads nothing is
// disconnected.
// Left to the router: whether to accept a HELLO, and what all other frames mean.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/time.h"
#include "envelope/frame.h"
#include "envelope/hello.h"
#include "terminal/liveness.h"
#include "terminal/options.h"
#include "terminal/output_queue.h"
#include "terminal/round_trip.h"
#include "terminal/session.h"

namespace jetway::terminal {

using TerminalId = std::uint32_t;  // the router's number for a terminal; never 0

enum class Type { local, network, loopback };
enum class State { opened, greeted, up, closing };
enum class SizeProbe : std::uint8_t { none, sent, answered };

std::string_view type_name(Type type);
std::string_view state_name(State state);

struct Counters {
    std::uint64_t frames_in = 0;
    std::uint64_t frames_out = 0;
    std::uint64_t bytes_in = 0;
    std::uint64_t bytes_out = 0;
    std::uint64_t refused = 0;  // envelopes that came from the peer and were refused
    std::uint64_t pings = 0;
    std::uint64_t rings = 0;  // RING frames, which the transport answers
    std::uint64_t pongs = 0;
    std::uint64_t skipped = 0;  // frames of an unknown kind, or not allowed for the peer's role
};

// Receives the frames that the terminal doesn't handle itself. Views are valid during the call.
class Receiver {
public:
    virtual ~Receiver() = default;
    // The peer's HELLO, which is well formed. Answer with accept() or close(), now or later.
    virtual void on_hello(TerminalId from, envelope::Hello hello) = 0;
    // A frame from a terminal that is up: ENVELOPE; ANNOUNCE, ACK, HOLD, RESUME, PIECE, RECORDS,
    // DIRECT and STREAM from a router; ATTACH, DETACH and CANCEL from a service. A connection for byte streams gives only STREAM.
    virtual void on_frame(TerminalId from, const envelope::Frame& frame) = 0;
    // The peer said GOODBYE.
    virtual void on_goodbye(TerminalId from, const envelope::Goodbye& goodbye) = 0;
};

class Terminal {
public:
    struct Spec {
        TerminalId id = 0;
        std::string name;
        Type type = Type::local;
        bool dialled = false;         // we dialled the peer, not the other way round
        std::string peer_address;     // for tables and logs
        base::Duration round_trip{};  // as far as it is known when the connection opens
        base::Duration extra_hello_time{};
    };

    // The time limit for the peer's HELLO starts now. `options` must outlive this object.
    Terminal(const Options& options, Spec spec, base::Instant now);

    // Takes the next bytes of the stream, cut anywhere. For `owner`, see FrameReader::feed.
    void on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner,
                  base::Instant now, Receiver& receiver);

    // Bytes have come that a layer below still holds, such as a part of a TLS record.
    void on_partial_read(base::Instant now);

    // Sends our HELLO: as the first frame if we dialled, else as the answer to the peer's HELLO.
    void say_hello(const envelope::Hello& ours, base::Instant now);

    // Accepts the peer's HELLO: the terminal is up.
    void accept(std::string name, const envelope::Hello& theirs);

    // Queues an ENVELOPE frame. Returns false if the queue is full or the terminal isn't up. An
    // empty queue takes a frame of any length. `session` keeps the frame until it is acknowledged.
    bool send(const envelope::Header& header, base::ByteView body,
              const std::shared_ptr<base::Bytes>* owner, base::Instant now,
              LinkSession* session = nullptr);

    // The same in two steps. Between them, send_in_order() may queue a frame that belongs to the envelope.
    bool admits(std::size_t size);
    void send_in_order(const envelope::Header& header, base::ByteView body,
                       const std::shared_ptr<base::Bytes>* owner, base::Instant now);

    // From now on, the queue has Options::large_frame_room().
    void widen_queue() { is_widened_ = true; }

    // The same for a small body that is `head` and then `rest`. The terminal must be up, and have room.
    [[gnu::always_inline]] void send_small(const envelope::Header& header, base::ByteView head,
                                           base::ByteView rest, base::Instant now,
                                           LinkSession* session) {
        alone_ = output_.size() == 0 ? 0 : alone_;
        const OutputQueue::Placed placed = output_.push_copy(header, head, rest);
        if (session != nullptr) {
            keep(placed, *session, now);
        }
        count_sent(placed.end - placed.begin, now);
    }

    // Queues a STREAM frame, whose body is `head` and then `data`. `owner` owns `data`, or is null.
    // Returns false if the queue would then have more than `most` bytes, or if the terminal isn't
    // up. An empty queue takes a frame of any length.
    bool send_stream(const envelope::Header& header, base::ByteView head, base::ByteView data,
                     const std::shared_ptr<base::Bytes>* owner, std::size_t most,
                     base::Instant now);

    // Queues a PIECE, whose body is `head` and then `data`. It always finds room, so send more only
    // when pieces_written() is true.
    void send_piece(const envelope::Header& header, base::ByteView head, base::ByteView data,
                    const std::shared_ptr<base::Bytes>* owner, LinkSession& session,
                    base::Instant now);
    bool pieces_written() const { return counters_.bytes_out - output_.size() >= pieces_until_; }
    // How many unsent bytes the operating system should take; 0 for no limit.
    std::size_t unsent_limit() const { return unsent_limit_; }
    void set_unsent_limit(std::size_t bytes) { unsent_limit_ = bytes; }

    // Continues a link's session on this connection: queues all frames after the first `count`,
    // which the peer has received.
    void resume(LinkSession& session, std::uint64_t count, base::Instant now);

    // Queues a frame of any other kind. Such frames may fill the queue to twice its limit. If that
    // isn't enough, the peer isn't reading, and the terminal closes with the code `overloaded`.
    // An ANNOUNCE always finds room. Send the next one only when announcement_written() is true.
    void send_control(envelope::Kind kind, base::ByteView body, base::Instant now);
    // True if the latest ANNOUNCE has left the queue, or there was none.
    bool announcement_written() const {
        return counters_.bytes_out - output_.size() >= announced_until_;
    }

    // From now on it skips the peer's ENVELOPE and PIECE frames.
    void ignore_envelopes() { ignores_envelopes_ = true; }

    // Queues GOODBYE. After that, nothing is read from the peer or sent to it. `code` is empty if the
    // connection broke.
    void close(std::string_view code, std::string_view message);
    // Gives the GOODBYE of the next close() a cause.
    void set_closing_cause(const base::Cause& cause);
    void set_closing_revocation(std::string record) { closing_revocation_ = std::move(record); }
    // Ends without GOODBYE, so that the peer takes the connection for broken, and resumes the link.
    void abandon(std::string_view message);
    bool abandoned() const { return abandoned_; }

    // Sends a PING, marks the terminal as silent, or closes it, if that is due.
    void on_deadline(base::Instant now);
    // The earliest time at which on_deadline has something to do.
    base::Instant deadline() const;

    // Sends a PING now, to find out soon whether the peer is alive. The PING carries a number, and
    // the PONG with the same number measures the round trip. While such a PING is unanswered, the
    // next ones carry nil.
    void probe(base::Instant now);

    // Sends a PING with so many bytes. Its PONG shows that such packets pass in both directions.
    void probe_size(std::size_t bytes, base::Instant now);
    void forget_size_probe() {
        size_probe_ = size_probe_ == SizeProbe::answered ? SizeProbe::none : size_probe_;
    }
    SizeProbe size_probe() const { return size_probe_; }
    // After how much silence the operating system should send a TCP keepalive; 0 for its usual time.
    std::chrono::seconds keepalive() const { return keepalive_; }
    void set_keepalive(std::chrono::seconds idle) { keepalive_ = idle; }
    // Finds out soon whether a router is alive, even on an idle link.
    void hurry(base::Instant now);
    // See Liveness::watch_streams_of().
    void watch_streams_of(const Terminal& other) { liveness_.watch_streams_of(other.liveness_); }

    // Call it when this process was paused and could not hear the peer. The peer's silence until
    // now then doesn't count.
    void forgive_silence(base::Instant now);

    TerminalId id() const { return spec_.id; }
    const std::string& name() const { return spec_.name; }
    Type type() const { return spec_.type; }
    State state() const { return state_; }
    bool up() const { return state_ == State::up; }
    bool dialled() const { return spec_.dialled; }
    bool is_router() const { return role_ == envelope::Role::router; }
    // True if the connection is only for byte streams, as the peer's HELLO said.
    bool for_streams() const { return for_streams_; }
    const std::string& peer_address() const { return spec_.peer_address; }
    const std::string& peer_machine() const { return peer_machine_; }  // of a router
    std::uint64_t peer_incarnation() const { return peer_incarnation_; }
    base::Instant opened_at() const { return opened_at_; }
    base::Instant last_heard() const { return liveness_.last_heard(); }
    // True from when a router's answer to a PING is overdue until anything comes.
    bool silent() const { return silent_; }
    const Liveness& liveness() const { return liveness_; }
    std::size_t unfinished() const { return reader_.held(); }  // bytes of the unfinished frame
    const RoundTrip& round_trip() const { return liveness_.round_trip(); }
    const std::string& closing_code() const { return closing_code_; }
    const std::string& closing_message() const { return closing_message_; }
    const base::Cause& closing_cause() const { return closing_cause_; }
    OutputQueue& output() { return output_; }
    const OutputQueue& output() const { return output_; }
    Counters& counters() { return counters_; }
    const Counters& counters() const { return counters_; }

private:
    bool on_frame(const envelope::Frame& frame, base::Instant now, Receiver& receiver);
    bool on_other_frame(const envelope::Frame& frame, base::Instant now, Receiver& receiver);
    bool on_first_frame(const envelope::Frame& frame, base::Instant now, Receiver& receiver);
    bool wants(envelope::Kind kind) const;
    // True if the queue takes a frame of this size now. An empty one takes any frame.
    bool take(std::size_t size, std::size_t most) {
        if (state_ == State::up && output_.size() == 0) {
            alone_ = size > options_->queue ? size : 0;
            return true;
        }
        return state_ == State::up && output_.size() + size <= most;
    }
    bool take_beyond_limit(std::size_t size);
    [[gnu::always_inline]] void keep(const OutputQueue::Placed& placed, LinkSession& session,
                                     base::Instant now) {
        session.keep(placed);
        output_.keep_run();
        liveness_.on_used(now);
    }
    void count_sent(std::size_t size, base::Instant now) {
        ++counters_.frames_out;
        counters_.bytes_out += size;
        liveness_.on_sent(now);
    }
    base::Instant hello_due() const;

    const Options* options_;
    Spec spec_;
    State state_ = State::opened;
    envelope::Role role_ = envelope::Role::service;
    bool for_streams_ = false;
    bool ignores_envelopes_ = false;
    envelope::FrameReader reader_;
    OutputQueue output_;
    Counters counters_;
    bool is_widened_ = false;
    std::size_t alone_ = 0;              // the size of a frame that is longer than the whole queue
    std::uint64_t announced_until_ = 0;  // `bytes_out` after the latest ANNOUNCE
    std::uint64_t pieces_until_ = 0;     // the same for the latest PIECE
    std::size_t unsent_limit_ = 0;
    base::Instant opened_at_;
    Liveness liveness_;
    bool silent_ = false;
    bool abandoned_ = false;
    SizeProbe size_probe_ = SizeProbe::none;
    std::chrono::seconds keepalive_{};
    base::Instant frame_since_ = base::never;  // when the unfinished frame began or last progressed
    std::size_t frame_progress_ = 0;           // its size at that time
    std::string peer_machine_;
    std::uint64_t peer_incarnation_ = 0;
    std::string closing_code_;
    std::string closing_message_;
    base::Cause closing_cause_;
    std::string closing_revocation_;
};

}  // namespace jetway::terminal
