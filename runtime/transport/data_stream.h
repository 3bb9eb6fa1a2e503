// DataStream: the bytes of a program, in DATA frames on another Stream. A client and its router use
// it after a HELLO with `connect` (docs/protocol.md, "Connections to a service").
//
//     HELLO ──► DATA… ──► END ──► closed, when both sides have sent END
//        └───────┴─────────┴────► GOODBYE, or closed without END: the connection is broken
//
// Promises: those of runtime/io/sockets/stream.h. Whatever carries it, the peer can tell the end of one
// direction from a broken connection, and reset() tells it why. A Unix socket alone can't do that.
// Left to others: timeouts.
//
// Errors: `EOF` after both sides have sent END; the code of the peer's GOODBYE; `closed`; those of
// the stream below; `bad-frame`.
#pragma once

#include <functional>
#include <memory>

#include "envelope/frame.h"
#include "envelope/hello.h"
#include "runtime/io/sockets/stream.h"

namespace jetway::transport {

class DataStream final : public io::Stream, private io::StreamHandler {
public:
    // The peer's HELLO. Bytes follow after this call, to the handler that the stream has by then.
    // It may destroy the stream.
    using OnHello = std::function<void(const envelope::Hello&)>;

    explicit DataStream(std::unique_ptr<io::Stream> below, OnHello on_hello = {});
    ~DataStream() override;

    // Makes it the parts of a streamed call, inside another DataStream. It ends and breaks with
    // that one. `bytes_of` says what the handler gets for a part that is no bytes.
    using BytesOf = std::function<base::Result<std::string>(base::ByteView value)>;
    void carry_parts(BytesOf bytes_of) { bytes_of_ = std::move(bytes_of); }
    // Ends our parts with an error. Call it only while !busy().
    void end_parts_with(const base::Error& why);
    // True if it was closed by the peer's GOODBYE.
    bool has_heard_goodbye() const { return heard_goodbye_; }

    void say_hello(const envelope::Hello& ours);

    void start_reading() override { below_->start_reading(); }
    // The bytes that were read together with the latest ones are still given to the handler.
    void stop_reading() override { below_->stop_reading(); }
    bool busy() const override { return below_->busy(); }
    std::size_t write(std::vector<io::WriteChunk>&& chunks) override;
    std::size_t unfinished_bytes() const override { return below_->unfinished_bytes(); }
    void end_writing() override;
    bool is_open() const override { return below_->is_open(); }
    void close() override { below_->close(); }
    void reset(const base::Error& why) override { reset_after({}, why); }
    void reset_after(base::ByteView last_words, const base::Error& why) override;
    void end_with(base::Bytes last_words, base::Duration at_most) override;
    io::PeerCredentials peer_credentials() const override { return below_->peer_credentials(); }
    const std::string& peer_name() const override { return below_->peer_name(); }
    const std::string& local_name() const override { return below_->local_name(); }
    bool encrypted() const override { return below_->encrypted(); }
    const std::vector<std::string>& certified() const override { return below_->certified(); }

private:
    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    std::size_t read_bytes_max() const override { return read_bytes_max_above(); }
    void on_writable() override;
    bool on_end() override;
    bool takes_last_bytes() const override {
        return handler() != nullptr && handler()->takes_last_bytes();
    }
    void on_closed(const base::Error& why) override;

    base::ByteView read_other(base::ByteView bytes);
    void on_frame(envelope::Kind kind, base::ByteView body);
    void fail(const base::Error& why);

    std::unique_ptr<io::Stream> below_;
    OnHello on_hello_;
    BytesOf bytes_of_;
    bool heard_goodbye_ = false;
    std::size_t data_ = 0;    // bytes that the present DATA frame still has
    base::Bytes unfinished_;  // a header, or a frame of another kind
    bool to_end_ = false;     // END is sent after the unfinished write
    bool said_end_ = false;
    bool heard_end_ = false;
    std::shared_ptr<bool> alive_;  // false once a callback has destroyed this
};

}  // namespace jetway::transport
