// PlainClient: one connection to a router, without the rules of the client libraries. So tests can
// ignore HOLD, and see every envelope as it came.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "envelope/envelope.h"
#include "envelope/frame.h"
#include "envelope/hello.h"
#include "runtime/client/runtime.h"
#include "runtime/transport/dialler.h"

namespace jetway::faults {

class PlainClient final : private io::StreamHandler {
public:
    using OnEnvelope = std::function<void(const envelope::EnvelopeView&, std::uint8_t flags)>;

    PlainClient(client::Runtime& runtime, OnEnvelope on_envelope)
        : runtime_(runtime), on_envelope_(std::move(on_envelope)) {}

    // Waits for the router's HELLO.
    base::Result<void> connect(const transport::Target& router,
                               std::vector<envelope::ServiceEntry> services) {
        constexpr std::chrono::seconds timeout(5);
        envelope::Hello hello;
        hello.protocol = {envelope::protocol_version};
        hello.services = std::move(services);
        base::Bytes body;
        envelope::append_hello(body, hello);
        queue(Kind::hello, body);
        const transport::Dialler dialler(runtime_.loop(), router, {}, timeout, [this](auto stream) {
            if (!stream) {
                return on_closed(stream.error());
            }
            stream_ = std::move(*stream);
            stream_->set_handler(this);
            stream_->start_reading();
            flush();
        });
        if (!runtime_.wait_until([this] { return is_open_ || !why_closed_.code.empty(); },
                                 runtime_.now() + timeout)) {
            return base::Error{"timeout", "no HELLO came"};
        }
        return is_open_ ? base::Result<void>() : why_closed_;
    }

    bool is_open() const { return is_open_; }
    const base::Error& why_closed() const { return why_closed_; }
    bool held(const std::string& to) const { return held_.contains(to) || held_.contains("*"); }

    // Queues an envelope for flush(). Returns false if too much is queued.
    bool send(const envelope::EnvelopeFields& fields) {
        if (!is_open_ || output_.size() + stream_->unfinished_bytes() > most_queued) {
            return false;
        }
        base::Bytes body;
        envelope::append_envelope(body, fields);
        queue(Kind::envelope, body);
        return true;
    }

    void flush() {
        if (!output_.empty() && !stream_->busy()) {
            std::vector<io::WriteChunk> chunks(1);
            chunks.front().own = std::exchange(output_, {});
            stream_->write(std::move(chunks));
        }
    }

    // Waits until the router has read everything.
    void settle(base::Duration timeout) {
        has_pong_ = false;
        queue(Kind::ping, envelope::EnvelopeView::no_id());
        flush();
        runtime_.wait_until([this] { return has_pong_ || !is_open_; }, runtime_.now() + timeout);
    }

private:
    using Kind = envelope::Kind;

    static constexpr std::size_t most_queued = std::size_t{8} << 20U;

    void queue(Kind kind, base::ByteView body) {
        envelope::append_frame(output_, {.kind = kind, .flags = 0, .hops = 0, .pin = {}}, body);
    }

    void on_frame(const envelope::Frame& frame) {
        envelope::EnvelopeView view;
        if (frame.kind == Kind::envelope && envelope::read_envelope(frame.body, view) == nullptr) {
            on_envelope_(view, frame.flags);
        } else if (frame.kind == Kind::ping) {
            queue(Kind::pong, frame.body);
        } else if (frame.kind == Kind::hold) {
            held_.emplace(envelope::read_hold(frame.body).value());
        } else if (frame.kind == Kind::resume) {
            held_.erase(std::string(envelope::read_hold(frame.body).value()));
        }
        is_open_ = is_open_ || frame.kind == Kind::hello;
        has_pong_ = has_pong_ || frame.kind == Kind::pong;
    }

    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override {
        reader_.feed(bytes, &owner, [this](const envelope::Frame& frame) {
            on_frame(frame);
            return true;
        });
        flush();
    }
    void on_writable() override { flush(); }
    void on_closed(const base::Error& why) override {
        is_open_ = false;
        why_closed_ = why;
    }

    client::Runtime& runtime_;
    const OnEnvelope on_envelope_;
    envelope::FrameReader reader_{std::uint32_t{16} << 20U};
    base::Bytes output_;
    std::set<std::string> held_;
    bool is_open_ = false;
    bool has_pong_ = false;
    base::Error why_closed_;
    std::unique_ptr<io::Stream> stream_;
};

}  // namespace jetway::faults
