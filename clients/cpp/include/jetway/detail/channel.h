// The connection of one streamed call, at either end (docs/protocol.md, "Streamed calls").
#pragma once

#include <array>
#include <atomic>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "jetway/detail/calls.h"
#include "jetway/detail/socket.h"

namespace jetway::detail {

// Blocks the threads that use it. One may read while another writes.
class Channel {
public:
    static constexpr std::size_t part_size_max = std::size_t{8} << 20U;
    static constexpr std::size_t piece_size = std::size_t{1} << 20U;  // of longer bytes

    // `broken_code` is the error of a stream that breaks.
    explicit Channel(std::string broken_code) : broken_code_(std::move(broken_code)) {}
    Channel(const Channel&) = delete;
    Channel& operator=(const Channel&) = delete;
    ~Channel() { disconnect(socket_); }

    // Connects, and returns the router's HELLO. `key` is `accept` or `connect`. A router that stops
    // meanwhile is waited for.
    Value open(const std::string& router, const std::string& token, const char* key,
               const std::string& address, Time deadline, const Bytes& session = {}) {
        Value::Map hello{{"protocol", Value::Array{1}}, {"role", "service"}, {key, address}};
        if (!token.empty()) {
            hello.emplace_back("token", token);
        }
        if (!session.empty()) {
            hello.emplace_back("session", session);
        }
        const Bytes packed = pack(Value(std::move(hello)));
        while (true) {
            dial(router, deadline);
            const std::optional<Frame> frame = exchange_hello(packed, deadline);
            if (frame && frame->kind == FrameKind::hello) {
                return Unpacker(frame->body).value();
            }
            if (frame && error_in(frame->body).code != "shutdown") {
                throw not_run(error_in(frame->body));
            }
            disconnect(socket_);
            outer_ = {};
            wait(0, Clock::now() + redial_interval, -1);
        }
    }
    // True if the router has stopped before any handler has joined. The call can be made again.
    bool is_sent_back() const { return is_sent_back_; }

    // Returns false if the deadline comes first, or `interrupt` is readable.
    bool wait_for_handler(Time deadline, int interrupt) {
        Frame frame;
        return next_inner(frame, deadline, interrupt);
    }
    void greet_caller() {
        const Bytes hello = pack(Value::Map{{"protocol", Value::Array{1}}, {"role", "service"}});
        send_inner(FrameKind::hello, hello.data(), hello.size());
    }

    // Returns nothing at the end.
    std::optional<Value> read() {
        const std::lock_guard<std::mutex> lock(reading_);
        Frame frame;
        while (!failure_ && next_inner(frame, Time::max(), -1)) {
            if (frame.kind == FrameKind::data) {
                return Value(std::move(frame.body));
            }
            if (frame.kind == FrameKind::value) {
                return Unpacker(frame.body).value();
            }
            if (frame.kind == FrameKind::goodbye) {
                failure_ = from_handler(error_in(frame.body));
            }
        }
        if (failure_) {
            throw JetwayError(*failure_);
        }
        return std::nullopt;
    }

    void write(const Value& part) {
        const std::lock_guard<std::mutex> lock(writing_);
        if (said_end_) {
            throw JetwayError("closed", "this stream takes no more parts");
        }
        if (const Bytes* bytes = part.get_if<Bytes>(); bytes != nullptr && !bytes->empty()) {
            const std::size_t step = bytes->size() > part_size_max ? piece_size : bytes->size();
            for (std::size_t at = 0; at < bytes->size(); at += step) {
                send_inner(FrameKind::data, bytes->data() + at, std::min(step, bytes->size() - at));
            }
            return;
        }
        const Bytes packed = pack(part);
        if (packed.size() > part_size_max) {
            throw JetwayError("failed", "only bytes can be longer than 8 MiB");
        }
        send_inner(FrameKind::value, packed.data(), packed.size());
    }

    // No more parts follow from this end.
    void end(const JetwayError* error = nullptr) {
        const std::lock_guard<std::mutex> lock(writing_);
        if (std::exchange(said_end_, true)) {
            return;
        }
        if (error != nullptr) {
            const Bytes why = pack(Value::Map{{"code", error->code}, {"message", error->message}});
            send_inner(FrameKind::goodbye, why.data(), why.size());
        }
        send_frame(FrameKind::end, pack(Value()));
    }

    // Breaks the call, and wakes the threads that wait for it.
    void abort() {
        is_aborted_ = true;
        ::shutdown(socket_.get(), SHUT_RDWR);
    }
    // Drops a part if one has come, and never waits. Returns false once the stream has ended or broken.
    bool skip_part() {
        try {
            Frame frame;
            return next_inner(frame, Time::min(), -1) || !heard_end_;
        } catch (const JetwayError&) {
            return false;
        }
    }
    bool has_heard_end() const { return heard_end_; }
    bool is_broken() const {
#ifdef POLLRDHUP
        pollfd one{socket_.get(), POLLRDHUP, 0};
#else
        pollfd one{socket_.get(), 0, 0};
#endif
        return ::poll(&one, 1, 0) > 0;
    }

private:
    static constexpr Duration redial_interval = std::chrono::milliseconds(50);

    // Returns nothing if the connection breaks first.
    std::optional<Frame> exchange_hello(const Bytes& hello, Time deadline) {
        Frame frame;
        try {
            send_frame(FrameKind::hello, hello);
            while (!outer_.next(frame)) {
                if (!receive(deadline, -1)) {
                    throw not_run(JetwayError("no-router",
                                              "the router did not take the streamed call in time"));
                }
            }
        } catch (const JetwayError& error) {
            if (error.code != broken_code_) {
                throw;
            }
            return std::nullopt;
        }
        return frame;
    }

    static JetwayError error_in(const Bytes& goodbye) {
        const Value why = Unpacker(goodbye).value();
        return JetwayError(why["code"].as<std::string>(), why["message"].as<std::string>());
    }
    JetwayError broken(const std::string& why) const {
        return is_aborted_ ? JetwayError("cancelled", "the call was cancelled")
                           : JetwayError(broken_code_, "the stream broke: " + why);
    }

    // Returns false if the deadline comes first, or `interrupt` is readable.
    bool wait(short events, Time deadline, int interrupt) const {
        constexpr Duration poll_max = std::chrono::minutes(1);
        std::array<pollfd, 2> both{pollfd{socket_.get(), events, 0}, pollfd{interrupt, POLLIN, 0}};
        for (Time now = Clock::now(); now < deadline; now = Clock::now()) {
            const Duration left = std::min(poll_max, std::chrono::ceil<Duration>(deadline - now));
            if (::poll(both.data(), both.size(), static_cast<int>(left.count())) > 0) {
                return both[0].revents != 0;
            }
        }
        return false;
    }

    // A router that restarts is waited for, as by every call.
    void dial(const std::string& router, Time deadline) {
        std::string why = "it doesn't answer";
        for (; Clock::now() < deadline; wait(0, Clock::now() + redial_interval, -1)) {
            try {
                const Endpoint endpoint = router.empty() ? find_router() : parse_endpoint(router);
                for (const SocketAddress& address : endpoint.resolve()) {
                    int error = begin_connect(address, socket_);
                    if (error == 0) {
                        error = wait(POLLOUT, deadline, -1) ? connect_error(socket_) : ETIMEDOUT;
                    }
                    if (error == 0) {
                        return;
                    }
                    disconnect(socket_);
                    why = endpoint.text() + ": " + std::strerror(error);
                }
            } catch (const JetwayError& error) {
                why = error.message;
            }
        }
        throw not_run(JetwayError("no-router", "no connection for the streamed call: " + why));
    }

    bool receive(Time deadline, int interrupt) {
        while (true) {
            // NOLINTNEXTLINE(clang-analyzer-unix.BlockInCriticalSection): the socket is non-blocking
            const ssize_t count = ::recv(socket_.get(), buffer_.data(), buffer_.size(), 0);
            if (count > 0) {
                outer_.add(buffer_.data(), static_cast<std::size_t>(count));
                return true;
            }
            if (count == 0 || (errno != EAGAIN && errno != EINTR)) {
                throw broken(count == 0 ? "the router closed the connection"
                                        : std::strerror(errno));
            }
            if (!wait(POLLIN, deadline, interrupt)) {
                return false;
            }
        }
    }

    // Returns false at the end, too.
    bool next_inner(Frame& frame, Time deadline, int interrupt) {
        while (!inner_.next(frame)) {
            frame.kind = {};  // NOLINT(bugprone-invalid-enum-default-initialization): no frame
            if (heard_end_ || (!outer_.next(frame) && !receive(deadline, interrupt))) {
                return false;
            }
            if (frame.kind == FrameKind::data) {
                inner_.add(frame.body.data(), frame.body.size());
            } else if (frame.kind == FrameKind::end) {
                heard_end_ = true;
            } else if (frame.kind == FrameKind::goodbye) {
                is_sent_back_ = error_in(frame.body).code == "restarting";
                throw broken(error_in(frame.body).what());
            }
        }
        return true;
    }

    void send(const std::uint8_t* bytes, std::size_t size) {
        while (size > 0) {
            const ssize_t count = write_some(socket_, bytes, size);
            if (count >= 0) {
                bytes += count;
                size -= static_cast<std::size_t>(count);
            } else if (errno == EAGAIN || errno == EINTR) {
                wait(POLLOUT, Time::max(), -1);
            } else {
                throw broken(std::strerror(errno));
            }
        }
    }

    void send_frame(FrameKind kind, const Bytes& body) {
        Bytes bytes;
        write_frame(bytes, kind, body);
        send(bytes.data(), bytes.size());
    }

    void send_inner(FrameKind kind, const std::uint8_t* body, std::size_t size) {
        Bytes bytes;
        write_header(bytes, FrameKind::data, header_size + size);
        write_header(bytes, kind, size);
        bytes.insert(bytes.end(), body, body + size);
        send(bytes.data(), bytes.size());
    }

    const std::string broken_code_;
    Descriptor socket_;
    std::atomic<bool> is_aborted_{false};
    std::atomic<bool> heard_end_{false};
    bool is_sent_back_ = false;

    std::mutex reading_;
    Bytes buffer_ = Bytes(std::size_t{256} << 10U);
    FrameReader outer_;
    FrameReader inner_;
    std::optional<JetwayError> failure_;  // the handler's

    std::mutex writing_;
    bool said_end_ = false;
};

}  // namespace jetway::detail
