// TlsStream: a Stream that encrypts with TLS, on top of another Stream.
//
//     handshake ── done ──► on_handshake(ok), then it works as any Stream
//         │
//         └── failed, or the stream below ended ──► on_handshake(error), closed
//
// Promises: those of runtime/io/sockets/stream.h. TLS announces a proper end of the connection. Without
// that, the error is `truncated`: somebody may have cut off the last bytes (RFC 8446, section 6.1).
// It holds at most 256 KiB of encrypted bytes, 64 KiB of TLS's own answers to a peer that doesn't
// read, and one read of received bytes. Left to others: timeouts.
//
// Errors: those of the stream below, `truncated`, and those of runtime/io/tls/tls_failure.h. With TLS
// 1.3 the server checks the client's certificate after the client has finished its handshake. So a
// client whose certificate is refused gets on_handshake(ok) first, and then on_closed.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "runtime/io/loop/loop.h"
#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/stream.h"
#include "runtime/io/tls/tls_context.h"

struct bio_st;
struct ssl_st;
struct x509_store_ctx_st;

namespace jetway::io {

struct RefusedCertificate;

class TlsStream final : public Stream, private StreamHandler {
public:
    struct Options {
        enum class Side { server, client };
        Side side = Side::client;
        // Client: the name that the server's certificate must have.
        std::string expected;
        bool expected_may_be_address = false;  // or the IP address
        bool any_certificate = false;          // the server's certificate isn't verified
        // Server: whether it asks clients for a certificate, and whether they must show one. It
        // always verifies the certificates that it gets.
        bool asked = true;
        bool required = false;
        // Client: the name for SNI, if it isn't `expected`.
        std::string server_name{};
        bool any_name = false;  // client: the certificate is verified, but may have another name
    };
    // Called exactly once, never from the constructor. It may destroy the TlsStream.
    using OnHandshake = std::function<void(const base::Result<void>&)>;

    TlsStream(Loop& loop, std::unique_ptr<Stream> below, std::shared_ptr<const TlsContext> context,
              Options options, OnHandshake on_handshake);
    ~TlsStream() override;

    // "TLSv1.3"
    std::string version() const;

    void start_reading() override;
    void stop_reading() override;
    bool busy() const override { return writing_; }
    std::size_t write(std::vector<WriteChunk>&& chunks) override;
    std::size_t unfinished_bytes() const override;
    void limit_unsent(int bytes) override { below_->limit_unsent(bytes); }
    void keep_alive(int seconds) override { below_->keep_alive(seconds); }
    void request_bbr() override { below_->request_bbr(); }
    base::TcpStatistics tcp_statistics() const override { return below_->tcp_statistics(); }
    bool is_open() const override { return below_->is_open(); }
    void close() override;
    void reset(const base::Error& why) override;
    void end_with(base::Bytes last_words, base::Duration at_most) override;
    PeerCredentials peer_credentials() const override { return below_->peer_credentials(); }
    const std::string& peer_name() const override { return below_->peer_name(); }
    const std::string& local_name() const override { return below_->local_name(); }
    bool encrypted() const override { return true; }
    const std::vector<std::string>& certified() const override { return peer_.names; }
    const Certificate* peer_certificate() const override {
        return peer_.key.empty() ? nullptr : &peer_;
    }
    bool is_trusted_by(const TlsContext& context) const override;

private:
    friend struct TlsBio;

    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_partial_read() override;
    std::size_t read_bytes_max() const override { return read_bytes_max_above(); }
    void on_writable() override;
    void on_closed(const base::Error& why) override;

    static int verify(int fine, x509_store_ctx_st* store);
    void set_expectations(const Options& options);
    void handshake();
    void established();
    void refuse(const base::Error& why);
    void review_buffers();
    void decrypt();
    void resume();
    void hold_input();
    void seal(base::ByteView plain);
    void encrypt(std::size_t at_most);
    void pump();
    void send_records();
    void doom(base::Error why);
    void fail(const base::Error& why);
    base::Error failure(int status);
    base::Bytes take_records();

    Loop& loop_;
    std::unique_ptr<Stream> below_;
    std::shared_ptr<const TlsContext> context_;
    ssl_st* ssl_ = nullptr;
    OnHandshake on_handshake_;  // empty once called
    std::string expected_;
    std::unique_ptr<RefusedCertificate> refused_;
    Certificate peer_;
    std::shared_ptr<bool> alive_;

    // Reading.
    bool reading_ = false;
    base::ByteView input_;               // received records that aren't decrypted yet
    base::Bytes held_;                   // the same, kept while the stream isn't read
    std::optional<base::Error> ended_;   // reported when the stream is read again
    std::optional<base::Error> doomed_;  // reported in the next turn
    Timer resume_;
    std::uint32_t reads_ = 0;
    base::Instant reads_counted_until_{};

    // Writing.
    bool writing_ = false;
    std::vector<WriteChunk> plain_;  // the unfinished write
    std::size_t next_ = 0;           // the chunk that is encrypted next, and the offset in it
    std::size_t offset_ = 0;
    std::size_t left_ = 0;                  // bytes that aren't encrypted yet
    std::size_t in_flight_ = 0;             // plain bytes in the records that are being written
    std::shared_ptr<base::Bytes> records_;  // encrypted, and not given to the stream below yet
    std::vector<WriteChunk> sealed_;        // scratch of send_records()
};

}  // namespace jetway::io
