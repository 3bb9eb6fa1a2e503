// Relay: passes on the bytes of two Streams to each other.
//
// Promises: when one direction has ended, the other one goes on. If one stream breaks, the other is
// reset after the bytes that came before. A slow reader stops the sender: at most one read of each
// direction waits here.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "runtime/io/sockets/stream.h"

namespace jetway::client {

class Relay {
public:
    // Called once: without an error when both directions have ended. It must not destroy the Relay.
    using Done = std::function<void(const base::Error* why)>;

    Relay(std::unique_ptr<io::Stream> one, std::unique_ptr<io::Stream> other, Done on_done);
    Relay(const Relay&) = delete;
    Relay& operator=(const Relay&) = delete;

    // When the second stream has ended, the rest of the first one is dropped.
    void end_with_second() { ends_with_second_ = true; }
    // Called at the end of the first stream. An error makes it a break.
    void check_first_end(std::function<base::Result<void>()> check) { check_ = std::move(check); }

    // Bytes that the first stream has sent and received.
    std::uint64_t sent() const { return one_.read; }
    std::uint64_t received() const { return other_.read; }
    // True while bytes of the first stream wait for the second one.
    bool has_backlog() const { return other_.stream->busy() || !other_.waiting.empty(); }

private:
    struct Side final : io::StreamHandler {
        Side(Relay& owner, Side& opposite, std::unique_ptr<io::Stream> own);
        void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
        void on_writable() override;
        bool on_end() override;
        bool takes_last_bytes() const override { return true; }
        void on_closed(const base::Error& why) override;
        void write();
        bool is_done() const { return said_end && !stream->busy(); }

        Relay& relay;
        Side& to;
        std::vector<io::WriteChunk> waiting{};  // for this stream
        std::uint64_t read = 0;
        bool ended = false;     // nothing more comes from this stream
        bool said_end = false;  // and nothing more goes to it
        std::unique_ptr<io::Stream> stream;
    };
    void finish(const base::Error* why);

    Done on_done_;
    bool ends_with_second_ = false;
    std::function<base::Result<void>()> check_;
    Side one_;
    Side other_;
};

}  // namespace jetway::client
