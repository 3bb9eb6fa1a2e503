// ProxiedStream: the socket of a client of the local proxy, after it has named its target. To
// ByteStreams it looks like a program at a forward. Until the client has its answer, a reset becomes
// an HTTP status or a SOCKS reply.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "protocols/http/client.h"
#include "protocols/http/proxy_session.h"
#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/stream.h"

namespace jetway::daemon {

// Writes what the session has for its client, whose socket must not be busy.
std::size_t write_to_client(http::ProxySession& session, io::Stream& client);
// Tells the client why it isn't served, and closes its socket.
void refuse_client(http::ProxySession& session, io::Stream& client, const base::Error& why);

class ProxiedStream final : public io::Stream, private io::StreamHandler {
public:
    // `is_logged` is true if the router has logged the refusal already.
    using OnRefused = std::function<void(const base::Error& why, bool is_logged)>;
    ProxiedStream(io::Loop& loop, std::unique_ptr<io::Stream> below,
                  std::unique_ptr<http::ProxySession> session, OnRefused on_refused);

    // The service has accepted the connection.
    void on_opened();

    void start_reading() override { below_->start_reading(); }
    void stop_reading() override { below_->stop_reading(); }
    bool busy() const override { return below_->busy(); }
    std::size_t write(std::vector<io::WriteChunk>&& chunks) override;
    std::size_t unfinished_bytes() const override { return below_->unfinished_bytes(); }
    void end_writing() override;
    bool is_open() const override { return below_->is_open(); }
    void close() override { below_->close(); }
    void reset(const base::Error& why) override;
    void reset_after(base::ByteView last_words, const base::Error& why) override;
    void reset_unless_ended() override { below_->reset_unless_ended(); }
    void end_with(base::Bytes last_words, base::Duration at_most) override {
        below_->end_with(std::move(last_words), at_most);
    }
    io::PeerCredentials peer_credentials() const override { return below_->peer_credentials(); }
    const std::string& peer_name() const override { return below_->peer_name(); }
    const std::string& local_name() const override { return below_->local_name(); }
    bool encrypted() const override { return below_->encrypted(); }
    const std::vector<std::string>& certified() const override { return below_->certified(); }

private:
    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    std::size_t read_bytes_max() const override { return read_bytes_max_above(); }
    void on_writable() override { handler()->on_writable(); }
    bool on_end() override { return handler()->on_end(); }
    bool takes_last_bytes() const override { return handler()->takes_last_bytes(); }
    void on_closed(const base::Error& why) override { handler()->on_closed(why); }
    void refuse(const base::Error& why, bool is_logged);
    void fail(const base::Error& why);
    void follow_response(const std::vector<io::WriteChunk>& chunks);
    void mark_if_truncated();

    io::Loop& loop_;
    std::unique_ptr<io::Stream> below_;
    std::unique_ptr<http::ProxySession> session_;
    std::unique_ptr<http::ResponseReader> response_;  // while it may be an unfinished chunked one
    OnRefused on_refused_;
    base::Error failure_{};
    io::Timer failure_timer_;  // the handler may be the caller, so it is told in a later turn
};

}  // namespace jetway::daemon
