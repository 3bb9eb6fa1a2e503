// EnrollChannel: a connection between the issuer and a machine that joins or renews. It carries
// ENROLL frames, and ends with GOODBYE if something is refused (docs/protocol.md, "ENROLL").
#pragma once

#include <functional>
#include <memory>

#include "envelope/frame.h"
#include "protocols/enrollment/message.h"
#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/stream.h"

namespace jetway::daemon {

class EnrollChannel final : private io::StreamHandler {
public:
    // Gets each message, or an error, after which nothing follows. It may destroy the channel.
    using OnMessage = std::function<void(const base::Result<enrollment::Message>&)>;

    // How long a `join` or `renew` may wait for its turn at the issuer.
    static constexpr base::Duration queue_timeout = std::chrono::seconds(45);

    // The whole exchange has a timeout.
    EnrollChannel(io::Loop& loop, std::unique_ptr<io::Stream> stream, OnMessage on_message);

    // The two ends take turns.
    void send(const enrollment::Message& message);
    // Allows an answer as long as the largest mesh configuration, and the time for what arrives.
    void expect_mesh_document();
    // Adds `queue_timeout` to the timeout. Each end calls it once for a `join` or `renew`.
    void expect_queueing();
    // Both of the above, with room for the files that a standby gets.
    void expect_copy();
    // These close the connection.
    void finish(const enrollment::Message& last);
    void refuse(const base::Error& why);

    const io::Stream& stream() const { return *stream_; }
    // True if the connection has broken or timed out, as opposed to a refusal.
    bool is_lost() const { return is_lost_; }

private:
    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_writable() override {}
    void on_closed(const base::Error& why) override;
    void tell(const base::Result<enrollment::Message>& result);

    std::unique_ptr<io::Stream> stream_;
    OnMessage on_message_;
    envelope::FrameReader reader_;
    base::Instant until_;
    bool expects_mesh_document_ = false;
    bool is_lost_ = false;
    io::Timer deadline_;
};

}  // namespace jetway::daemon
