#include "runtime/daemon/streams/server_connection.h"

namespace jetway::daemon {

class ServerConnection::CallerSide final : public io::Stream {
public:
    explicit CallerSide(std::shared_ptr<ServerConnection> of) : of_(std::move(of)) {
        of_->caller_ = this;
    }
    ~CallerSide() override { of_->caller_ = nullptr; }
    using Stream::handler;

    std::size_t write(std::vector<io::WriteChunk>&& chunks) override {
        for (io::WriteChunk& chunk : chunks) {
            if (const auto other = of_->options_.is_http
                                       ? of_->exchange_.from_client(base::as_text(chunk.view()))
                                       : std::nullopt) {
                chunk = {.own = {other->begin(), other->end()}, .shared = {}};
            }
        }
        return server_.write(std::move(chunks));
    }
    void end_writing() override { hang_up() ? server_.end_writing() : void(); }
    void reset(const base::Error& why) override { hang_up() ? server_.reset(why) : leave(); }
    void reset_after(base::ByteView last_words, const base::Error& why) override {
        hang_up() ? server_.reset_after(last_words, why) : leave();
    }

    void start_reading() override { server_.start_reading(); }
    void stop_reading() override { server_.stop_reading(); }
    bool busy() const override { return server_.busy(); }
    std::size_t unfinished_bytes() const override { return server_.unfinished_bytes(); }
    bool is_open() const override { return server_.is_open(); }
    void close() override { server_.close(); }
    void reset_unless_ended() override { server_.reset_unless_ended(); }
    void end_with(base::Bytes last_words, base::Duration at_most) override {
        server_.end_with(std::move(last_words), at_most);
    }
    io::PeerCredentials peer_credentials() const override { return server_.peer_credentials(); }
    const std::string& peer_name() const override { return server_.peer_name(); }
    const std::string& local_name() const override { return server_.local_name(); }
    bool encrypted() const override { return server_.encrypted(); }
    const std::vector<std::string>& certified() const override { return server_.certified(); }

private:
    // Returns true if the server shall see it.
    bool hang_up() {
        of_->has_caller_hung_up_ |= !of_->has_ended_;
        of_->hides_hang_up_ = of_->must_finish();
        return !of_->hides_hang_up_;
    }
    void leave() {
        of_->caller_ = nullptr;
        server_.start_reading();
    }

    std::shared_ptr<ServerConnection> of_;
    io::Stream& server_ = *of_->server_;
};

ServerConnection::ServerConnection(std::unique_ptr<io::Stream> server, Options options)
    : server_(std::move(server)), options_(std::move(options)) {
    server_->set_handler(this);
}

std::unique_ptr<io::Stream> ServerConnection::stream() {
    return std::make_unique<CallerSide>(shared_from_this());
}

io::StreamHandler* ServerConnection::above() const {
    return caller_ != nullptr ? caller_->handler() : nullptr;
}

void ServerConnection::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) {
    if (options_.is_http) {
        exchange_.from_server(base::as_text(bytes));
    }
    if (!must_finish() && std::exchange(hides_hang_up_, false)) {
        server_->end_writing();
    }
    if (above() != nullptr) {
        above()->on_read(bytes, owner);
    }
}

void ServerConnection::on_writable() {
    if (above() != nullptr) {
        above()->on_writable();
    }
}

bool ServerConnection::on_end() {
    has_ended_ = true;
    exchange_.on_server_end();
    options_.on_ended();
    return above() != nullptr && above()->on_end();
}

void ServerConnection::on_closed(const base::Error& why) {
    has_ended_ = true;
    above() != nullptr ? above()->on_closed(why) : options_.on_ended();
}

}  // namespace jetway::daemon
