#include "terminal/terminal.h"

#include <algorithm>

#include "base/ensure.h"
#include "base/tcp_statistics.h"
#include "envelope/packer.h"
#include "envelope/release.h"

namespace jetway::terminal {

using envelope::Frame;
using envelope::Kind;

namespace {
// More than the PINGs of `frame_timeout`, which a damaged length would take for its frame.
constexpr std::size_t frame_progress_min = std::size_t{16} << 10U;
constexpr std::size_t streams_unsent_limit = std::size_t{256} << 10U;
}  // namespace

std::string_view type_name(Type type) {
    switch (type) {
        case Type::local:
            return "local";
        case Type::network:
            return "network";
        default:
            return "loopback";
    }
}

std::string_view state_name(State state) {
    switch (state) {
        case State::opened:
            return "opened";
        case State::greeted:
            return "greeted";
        case State::up:
            return "up";
        default:
            return "closing";
    }
}

Terminal::Terminal(const Options& options, Spec spec, base::Instant now)
    : options_(&options),
      spec_(std::move(spec)),
      reader_(std::min(options.max_frame, envelope::max_hello)),
      opened_at_(now),
      liveness_(options, now) {}

void Terminal::on_partial_read(base::Instant now) {
    liveness_.on_heard(now);
    liveness_.on_used(now);
    silent_ = false;
}

void Terminal::on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner,
                        base::Instant now, Receiver& receiver) {
    if (state_ == State::closing) {
        return;
    }
    liveness_.on_heard(now);
    silent_ = false;
    counters_.bytes_in += bytes.size();
    const std::uint64_t frames = counters_.frames_in;
    const envelope::FrameFault fault = reader_.feed(
        bytes, owner, [&](const Frame& frame) { return on_frame(frame, now, receiver); });
    if (reader_.held() == 0) {
        frame_since_ = base::never;
    } else {
        liveness_.on_used(now);
        if (frame_since_ == base::never || counters_.frames_in != frames ||
            (!options_->fixed.frame_timeout && !is_router() &&
             reader_.held() >= frame_progress_ + frame_progress_min)) {
            frame_since_ = now;
            frame_progress_ = reader_.held();
        }
    }
    if (fault == envelope::FrameFault::none) {
        return;
    }
    const bool too_large = fault == envelope::FrameFault::too_large;
    const std::string code = too_large ? "too-large" : "bad-frame";
    if (state_ == State::opened && too_large && reader_.refused_length() <= options_->max_frame) {
        close(code, "a HELLO is at most " + std::to_string(envelope::max_hello) +
                        " bytes long: attach some of the services later, with ATTACH");
    } else if (state_ == State::opened) {
        close(code, spec_.peer_address + " does not speak Jetway's protocol. Is the port right?");
    } else if (too_large) {
        close(code, "a frame is longer than the " + std::to_string(options_->max_frame) +
                        " bytes that limits.max_frame allows");
    } else {
        close(code, "a frame's header is damaged: its length, its pin and its body don't fit");
    }
}

// Inlined, because it runs for every envelope.
[[gnu::always_inline]] inline bool Terminal::on_frame(const Frame& frame, base::Instant now,
                                                      Receiver& receiver) {
    ++counters_.frames_in;
    if (frame.kind != Kind::envelope || state_ != State::up || ignores_envelopes_) {
        return on_other_frame(frame, now, receiver);
    }
    liveness_.on_used(now);
    receiver.on_frame(spec_.id, frame);
    return state_ != State::closing;
}

bool Terminal::on_other_frame(const Frame& frame, base::Instant now, Receiver& receiver) {
    if (frame.kind == Kind::goodbye) {
        const envelope::Goodbye goodbye = envelope::read_goodbye(frame.body);
        state_ = State::closing;
        closing_code_ = goodbye.code.empty() ? "closed" : goodbye.code;
        closing_message_ = goodbye.message;
        closing_cause_ = goodbye.cause;
        receiver.on_goodbye(spec_.id, goodbye);
        return false;
    }
    if (state_ == State::opened) {
        return on_first_frame(frame, now, receiver);
    }
    if (frame.kind == Kind::hello) {
        close("bad-frame", "HELLO came twice");
        return false;
    }
    if (state_ == State::greeted) {
        close("bad-frame", "a frame came before HELLO was answered");
        return false;
    }
    if (frame.kind == Kind::ping) {
        ++counters_.pings;
        liveness_.on_ping_heard(now);
        send_control(Kind::pong, frame.body, now);
        output_.release_run();
    } else if (wants(frame.kind)) {
        if (frame.kind == Kind::stream) {
            liveness_.on_streamed(now);
        } else if (frame.kind != Kind::announce && frame.kind != Kind::records) {
            liveness_.on_used(now);
        }
        receiver.on_frame(spec_.id, frame);
    } else if (frame.kind == Kind::pong) {
        ++counters_.pongs;
        if (size_probe_ == SizeProbe::sent && frame.body.size() > 1) {
            size_probe_ = SizeProbe::answered;
        }
        liveness_.on_pong(frame.body, now);
    } else if (frame.kind == Kind::ring && !is_router()) {
        ++counters_.rings;
    } else {
        ++counters_.skipped;
    }
    return state_ != State::closing;
}

bool Terminal::wants(Kind kind) const {
    switch (kind) {
        case Kind::envelope:
            return !ignores_envelopes_;
        case Kind::piece:
            return is_router() && !ignores_envelopes_;
        case Kind::announce:
        case Kind::ack:
        case Kind::hold:
        case Kind::resume:
        case Kind::records:
        case Kind::direct:
            return is_router() && !for_streams_;
        case Kind::stream:
            return is_router();
        case Kind::attach:
        case Kind::detach:
        case Kind::cancel:
        case Kind::work:
        case Kind::backlog:
        case Kind::discard:
        case Kind::topic:
        case Kind::renew:
        case Kind::progress:
            return !is_router();
        default:
            return false;
    }
}

bool Terminal::on_first_frame(const Frame& frame, base::Instant now, Receiver& receiver) {
    if (frame.kind != Kind::hello) {
        close("bad-frame", "the first frame was not HELLO");
        return false;
    }
    base::Result<envelope::Hello> hello = envelope::read_hello(frame.body, options_->services);
    if (!hello) {
        close(hello.error().code, hello.error().detail);
        return false;
    }
    const bool ours = std::find(hello->protocol.begin(), hello->protocol.end(),
                                envelope::protocol_version) != hello->protocol.end();
    if (!ours) {
        close("version", "this router speaks version 1 of the protocol");
        return false;
    }
    if (hello->role == envelope::Role::router && hello->release.empty()) {
        close("version", envelope::upgrade_advice(hello->machine_id));
        return false;
    }
    state_ = State::greeted;
    reader_.set_max_frame(options_->max_frame);
    role_ = hello->role;
    for_streams_ = is_router() && hello->for_streams;
    ignores_envelopes_ = for_streams_;
    unsent_limit_ = for_streams_ ? streams_unsent_limit : 0;
    liveness_.on_hello(is_router(), for_streams_, now);
    liveness_.on_idle_proposal(hello->idle_ms, spec_.dialled);
    peer_machine_ = role_ == envelope::Role::router ? hello->machine_id : std::string();
    peer_incarnation_ = hello->incarnation;
    receiver.on_hello(spec_.id, std::move(*hello));
    return state_ != State::closing;
}

void Terminal::say_hello(const envelope::Hello& ours, base::Instant now) {
    base::Bytes body;
    envelope::append_hello(body, ours);
    send_control(Kind::hello, body, now);
}

void Terminal::accept(std::string name, const envelope::Hello&) {
    ensure(state_ == State::greeted, "only a terminal that said HELLO is accepted");
    spec_.name = std::move(name);
    state_ = State::up;
}

// Large frames then count like one that is alone, so that they leave room for smaller ones.
bool Terminal::take_beyond_limit(std::size_t size) {
    alone_ = std::max(alone_, options_->large_frame_room(size));
    return take(size, options_->queue + alone_);
}

bool Terminal::admits(std::size_t size) {
    return take(size, options_->queue) || (is_widened_ && take_beyond_limit(size));
}

void Terminal::send_in_order(const envelope::Header& header, base::ByteView body,
                             const std::shared_ptr<base::Bytes>* owner, base::Instant now) {
    output_.push(header, body, owner);
    count_sent(envelope::header_size + header.pin.size() + body.size(), now);
}

bool Terminal::send(const envelope::Header& header, base::ByteView body,
                    const std::shared_ptr<base::Bytes>* owner, base::Instant now,
                    LinkSession* session) {
    const std::size_t size = envelope::header_size + header.pin.size() + body.size();
    if (!admits(size)) {
        return false;
    }
    const OutputQueue::Placed placed = output_.push(header, body, owner);
    if (session != nullptr) {
        keep(placed, *session, now);
    }
    count_sent(size, now);
    return true;
}

bool Terminal::send_stream(const envelope::Header& header, base::ByteView head, base::ByteView data,
                           const std::shared_ptr<base::Bytes>* owner, std::size_t most,
                           base::Instant now) {
    const std::size_t size = envelope::header_size + header.pin.size() + head.size() + data.size();
    if (!take(size, most)) {
        return false;
    }
    output_.push(header, head, data, owner);
    count_sent(size, now);
    liveness_.on_streamed(now);
    return true;
}

void Terminal::send_piece(const envelope::Header& header, base::ByteView head, base::ByteView data,
                          const std::shared_ptr<base::Bytes>* owner, LinkSession& session,
                          base::Instant now) {
    keep(output_.push(header, head, data, owner), session, now);
    count_sent(envelope::header_size + head.size() + data.size(), now);
    pieces_until_ = counters_.bytes_out;
}

void Terminal::send_control(Kind kind, base::ByteView body, base::Instant now) {
    if (state_ == State::closing) {
        return;
    }
    const std::size_t size = envelope::header_size + body.size();
    const bool announces = kind == Kind::announce;
    if (!announces && output_.size() != 0 && output_.size() + size > 2 * options_->queue + alone_) {
        close("overloaded", "the peer isn't reading what it is sent");
        return;
    }
    output_.push({.kind = kind, .flags = 0, .hops = 0, .pin = {}}, body, nullptr);
    count_sent(size, now);
    announced_until_ = announces ? counters_.bytes_out : announced_until_;
}

void Terminal::close(std::string_view code, std::string_view message) {
    if (state_ == State::closing) {
        return;
    }
    closing_code_ = code;
    closing_message_ = message;
    if (code.empty() && state_ == State::opened && spec_.dialled) {
        closing_message_ +=
            ", before any HELLO. Are the port and the scheme (such as tls://) right?";
    }
    state_ = State::closing;
    base::Bytes body;
    envelope::append_goodbye(
        body, {closing_code_, closing_message_, closing_cause_, closing_revocation_});
    output_.push({.kind = Kind::goodbye, .flags = 0, .hops = 0, .pin = {}}, body, nullptr);
    ++counters_.frames_out;
}

void Terminal::set_closing_cause(const base::Cause& cause) {
    if (state_ != State::closing) {
        closing_cause_ = cause;
    }
}

void Terminal::abandon(std::string_view message) {
    if (state_ != State::closing) {
        state_ = State::closing;
        closing_message_ = message;
        abandoned_ = true;
    }
}

void Terminal::probe(base::Instant now) {
    const std::uint8_t value = liveness_.on_ping_sent(now);
    send_control(Kind::ping, {&value, 1}, now);
    output_.release_run();  // the link may be idle
}

void Terminal::probe_size(std::size_t bytes, base::Instant now) {
    base::Bytes body;
    envelope::Packer(body).text(std::string(bytes, ' '));
    send_control(Kind::ping, body, now);
    size_probe_ = SizeProbe::sent;
}

void Terminal::hurry(base::Instant now) {
    liveness_.hurry(now);
    if (!liveness_.is_waiting()) {
        probe(now);
    }
}

void Terminal::forgive_silence(base::Instant now) {
    if (state_ == State::up && is_router()) {
        liveness_.on_heard(now);
        if (frame_since_ != base::never && !options_->fixed.frame_timeout) {
            frame_since_ = now;  // the rest of the frame is late for the same reason
        }
        probe(now);
    }
}

void Terminal::resume(LinkSession& session, std::uint64_t count, base::Instant now) {
    const std::size_t before = output_.size();
    session.resume(count, output_);
    alone_ = output_.size();  // control frames must find room behind these frames
    counters_.bytes_out += output_.size() - before;
    pieces_until_ = counters_.bytes_out;
    liveness_.on_sent(now);
}

base::Instant Terminal::hello_due() const {
    return opened_at_ + options_->hello_timeout + spec_.extra_hello_time +
           (options_->fixed.hello_timeout ? base::Duration{}
                                          : base::handshake_allowance(spec_.round_trip));
}

void Terminal::on_deadline(base::Instant now) {
    if (state_ == State::opened && now >= hello_due()) {
        close("hello-timeout", spec_.dialled ? spec_.peer_address +
                                                   " accepts connections, but sends no HELLO. Is "
                                                   "the port right?"
                                             : "no HELLO in time");
    } else if (frame_since_ != base::never && now >= frame_since_ + options_->frame_timeout) {
        // The peer sends bytes, but the frame doesn't end. A damaged length would make us wait for
        // ever.
        close("bad-frame", "a frame that was started did not end in time (limits.frame_timeout)");
    } else if (state_ == State::up && is_router()) {
        silent_ = silent_ || now >= liveness_.suspect_at();
        if (now >= liveness_.dead_at()) {
            close("silent", "nothing heard for too long");
        } else if (now >= liveness_.ping_at()) {
            probe(now);
        }
    }
}

base::Instant Terminal::deadline() const {
    if (state_ == State::opened) {
        return hello_due();
    }
    if (state_ != State::up) {
        return base::never;
    }
    const base::Instant whole =
        frame_since_ == base::never ? base::never : frame_since_ + options_->frame_timeout;
    return is_router() ? std::min({whole, liveness_.dead_at(), liveness_.ping_at(),
                                   silent_ ? base::never : liveness_.suspect_at()})
                       : whole;
}

}  // namespace jetway::terminal
