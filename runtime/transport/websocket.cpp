#include "runtime/transport/websocket.h"

#include <optional>
#include <random>

#include "base/ensure.h"
#include "protocols/http/upgrade.h"
#include "protocols/http/websocket.h"
#include "runtime/io/loop/timer.h"

namespace jetway::transport {

namespace {

constexpr auto linger_time = std::chrono::seconds(2);
constexpr auto refusal_time = std::chrono::seconds(1);

base::Random seeded() {
    std::random_device device;
    return base::Random((std::uint64_t{device()} << 32U) | device());
}

std::vector<io::WriteChunk> chunk_of(const std::string& text) {
    std::vector<io::WriteChunk> chunks(1);
    base::append(chunks.front().own, base::as_bytes(text));
    return chunks;
}

// The host of "10.0.0.2:41000" or "[::1]:41000", without brackets.
std::string host_of(const std::string& name) {
    const std::string host = name.substr(0, name.rfind(':'));
    const bool brackets = host.size() > 2 && host.front() == '[';
    return brackets ? host.substr(1, host.size() - 2) : host;
}

// WebSocketStream: a Stream of frames inside an established WebSocket. http::WebSocket knows the
// protocol; this joins it to the Stream below.
//
//     read     bytes from below -> frames, written over the start of the same buffer
//     write    frames -> messages, after what the WebSocket itself has to send
//     ending   we send Close, or answer the peer's, and end the stream below
class WebSocketStream final : public io::Stream, private io::StreamHandler {
public:
    // `early`: bytes that came right after the upgrade. They are read first.
    WebSocketStream(io::Loop& loop, std::unique_ptr<io::Stream> below,
                    const http::WebSocket::Options& options, base::Random random,
                    base::Bytes early);
    ~WebSocketStream() override;

    void start_reading() override;
    void stop_reading() override;
    bool busy() const override { return below_->busy(); }
    std::size_t write(std::vector<io::WriteChunk>&& chunks) override;
    std::size_t unfinished_bytes() const override { return below_->unfinished_bytes(); }
    void limit_unsent(int bytes) override { below_->limit_unsent(bytes); }
    void keep_alive(int seconds) override { below_->keep_alive(seconds); }
    void request_bbr() override { below_->request_bbr(); }
    base::TcpStatistics tcp_statistics() const override { return below_->tcp_statistics(); }
    bool is_open() const override { return below_->is_open(); }
    void close() override;
    void reset(const base::Error& why) override {
        ended_by_us_ = true;
        below_->reset(why);
    }
    void end_with(base::Bytes last_words, base::Duration at_most) override;
    io::PeerCredentials peer_credentials() const override { return below_->peer_credentials(); }
    const std::string& peer_name() const override { return below_->peer_name(); }
    const std::string& local_name() const override { return below_->local_name(); }
    bool encrypted() const override { return below_->encrypted(); }
    const std::vector<std::string>& certified() const override { return below_->certified(); }
    const io::Certificate* peer_certificate() const override { return below_->peer_certificate(); }
    bool is_trusted_by(const io::TlsContext& context) const override {
        return below_->is_trusted_by(context);
    }

private:
    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_partial_read() override {
        if (handler() != nullptr) {
            handler()->on_partial_read();
        }
    }
    std::size_t read_bytes_max() const override { return read_bytes_max_above(); }
    void on_writable() override;
    void on_closed(const base::Error& why) override;
    void flush();

    std::unique_ptr<io::Stream> below_;
    http::WebSocket socket_;
    bool ended_by_us_ = false;
    std::shared_ptr<base::Bytes> early_;    // null once they are read
    std::optional<io::Timer> early_timer_;  // reads them, because that must happen in the loop
    std::shared_ptr<bool> alive_;           // false once a handler has destroyed this
};

// WebSocketLayer: does the HTTP upgrade, then makes the WebSocketStream.
class WebSocketLayer final : public Layer, private io::StreamHandler {
public:
    WebSocketLayer(Target target, Role role, InnerTls inner, std::unique_ptr<Layer> tls);

    void begin(io::Loop& loop, std::unique_ptr<io::Stream> below, Done done) override;

private:
    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_writable() override {}
    void on_closed(const base::Error& why) override;
    void serve(base::ByteView bytes);
    void ask(base::ByteView bytes);
    void finish(base::ByteView early);
    void refuse(const base::Error& why);
    http::UpgradeServer::Policy policy() const;

    Target target_;
    Role role_;
    InnerTls inner_;
    std::unique_ptr<Layer> tls_;
    base::Random random_;
    io::Loop* loop_ = nullptr;
    std::unique_ptr<io::Stream> below_;
    Done done_;
    std::optional<http::UpgradeServer> server_;  // either this or client_
    std::optional<http::UpgradeClient> client_;
};

// --- the stream

WebSocketStream::WebSocketStream(io::Loop& loop, std::unique_ptr<io::Stream> below,
                                 const http::WebSocket::Options& options, base::Random random,
                                 base::Bytes early)
    : below_(std::move(below)),
      socket_(options, random),
      early_(early.empty() ? nullptr : std::make_shared<base::Bytes>(std::move(early))),
      alive_(std::make_shared<bool>(true)) {
    below_->set_handler(this);
    if (early_) {
        early_timer_.emplace(loop, [this] {
            below_->start_reading();
            const std::shared_ptr<base::Bytes> owner = std::move(early_);
            on_read(*owner, owner);  // may destroy this
        });
    }
}

WebSocketStream::~WebSocketStream() {
    *alive_ = false;
}

void WebSocketStream::start_reading() {
    if (early_) {
        early_timer_->set(base::Instant());  // due at once: the loop reads them
    } else {
        below_->start_reading();
    }
}

void WebSocketStream::stop_reading() {
    if (early_) {
        early_timer_->cancel();
    }
    below_->stop_reading();
}

void WebSocketStream::flush() {
    if (!below_->busy() && socket_.has_control()) {
        std::vector<io::WriteChunk> chunks(1);
        chunks.front().own = socket_.take_control();
        below_->write(std::move(chunks));
    }
}

std::size_t WebSocketStream::write(std::vector<io::WriteChunk>&& chunks) {
    std::vector<io::WriteChunk> messages = std::move(chunks);
    chunks.clear();
    if (!is_open()) {
        return 0;
    }
    const auto size_of = [](const std::vector<io::WriteChunk>& all) {
        std::size_t size = 0;
        for (const io::WriteChunk& chunk : all) {
            size += chunk.view().size();
        }
        return size;
    };
    const std::size_t size = size_of(messages);
    socket_.wrap(messages);
    if (socket_.has_control()) {
        io::WriteChunk control;
        control.own = socket_.take_control();
        messages.insert(messages.begin(), std::move(control));
    }
    const std::size_t all = size_of(messages);
    const std::size_t done = below_->write(std::move(messages));
    // If only a part was written, we assume that the bytes that aren't frames went first.
    return below_->busy() ? done - std::min(done, all - size) : size;
}

void WebSocketStream::close() {
    ended_by_us_ = true;
    below_->close();
}

void WebSocketStream::end_with(base::Bytes last_words, base::Duration at_most) {
    ended_by_us_ = true;
    if (!is_open()) {
        return;
    }
    base::Bytes words;
    if (!last_words.empty()) {
        std::vector<io::WriteChunk> messages(1);
        messages.front().own = std::move(last_words);
        socket_.wrap(messages);
        for (const io::WriteChunk& chunk : messages) {
            base::append(words, chunk.view());
        }
    }
    socket_.close({});
    base::append(words, socket_.take_control());
    below_->end_with(std::move(words), at_most);
}

void WebSocketStream::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) {
    // During this call we may write over these bytes, but over no others in the buffer: a receiver
    // may keep them.
    const auto at = static_cast<std::size_t>(bytes.data() - owner->data());
    const base::ByteView frames = socket_.on_bytes(std::span(*owner).subspan(at, bytes.size()));
    if (!socket_.closing()) {
        flush();
        if (!frames.empty() && handler() != nullptr) {
            handler()->on_read(frames, owner);  // may destroy this
        }
        return;
    }
    below_->end_with(socket_.take_control(), linger_time);
    const std::shared_ptr<bool> alive = alive_;
    if (!frames.empty() && handler() != nullptr) {
        handler()->on_read(frames, owner);
    }
    if (*alive && !ended_by_us_ && handler() != nullptr) {
        handler()->on_closed(socket_.why());  // may destroy this
    }
}

void WebSocketStream::on_writable() {
    const std::shared_ptr<bool> alive = alive_;
    if (handler() != nullptr) {
        handler()->on_writable();
    }
    if (*alive && is_open()) {
        flush();
    }
}

void WebSocketStream::on_closed(const base::Error& why) {
    if (handler() != nullptr) {
        handler()->on_closed(why);  // may destroy this
    }
}

// --- the layer

// `side` is the server's Policy or the client's Target.
template <typename Side>
Side with_subprotocols(Side side, InnerTls inner) {
    if (inner != InnerTls::off) {
        (inner == InnerTls::required ? side.subprotocol : side.preferred) = http::tls_subprotocol;
    }
    return side;
}

WebSocketLayer::WebSocketLayer(Target target, Role role, InnerTls inner, std::unique_ptr<Layer> tls)
    : target_(std::move(target)),
      role_(role),
      inner_(inner),
      tls_(std::move(tls)),
      random_(seeded()) {}

void WebSocketLayer::begin(io::Loop& loop, std::unique_ptr<io::Stream> below, Done done) {
    loop_ = &loop;
    below_ = std::move(below);
    done_ = std::move(done);
    below_->set_handler(this);
    if (role_ == Role::listener) {
        server_.emplace(with_subprotocols(policy(), inner_));
    } else {
        client_.emplace(
            with_subprotocols(http::UpgradeClient::Target{.host = target_.named_endpoint().text(),
                                                          .path = target_.path},
                              inner_),
            random_);
        below_->write(chunk_of(client_->request()));
    }
    below_->start_reading();
}

// Web pages from the listener's own hosts may connect. These are: the address where it listens, the
// address where this connection came in, and the names of loopback if that is one. But any account
// can serve a page on loopback, which a browser would then run with the rights of its own user.
http::UpgradeServer::Policy WebSocketLayer::policy() const {
    const std::string here = host_of(below_->local_name());
    http::UpgradeServer::Policy policy{
        .path = target_.path, .own_hosts = {here}, .origins = target_.origins};
    if (const std::string& host = target_.endpoint.host; host != "0.0.0.0" && host != "::") {
        policy.own_hosts.push_back(host);
    }
    if (!target_.host_name.empty()) {
        policy.own_hosts.push_back(target_.host_name);
    }
    if (here.starts_with("127.") || here == "::1") {
        policy.own_hosts.insert(policy.own_hosts.end(), {"localhost", "127.0.0.1", "::1"});
        if (!target_.needs_no_account) {
            policy.own_hosts.clear();
        }
    }
    return policy;
}

void WebSocketLayer::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>&) {
    if (server_) {
        serve(bytes);
    } else {
        ask(bytes);
    }
}

void WebSocketLayer::serve(base::ByteView bytes) {
    const std::size_t used = server_->on_bytes(bytes);
    if (server_->state() == http::UpgradeServer::State::reading) {
        return;
    }
    if (server_->state() == http::UpgradeServer::State::refused) {
        base::Bytes answer;
        base::append(answer, base::as_bytes(server_->answer()));
        below_->end_with(std::move(answer), refusal_time);
        refuse(server_->why());
        return;
    }
    below_->write(chunk_of(server_->answer()));
    finish(bytes.subspan(used));
}

void WebSocketLayer::ask(base::ByteView bytes) {
    const std::size_t used = client_->on_bytes(bytes);
    if (client_->state() == http::UpgradeClient::State::upgraded) {
        finish(bytes.subspan(used));
    } else if (client_->state() == http::UpgradeClient::State::refused) {
        below_->close();
        refuse(client_->why());
    }
}

void WebSocketLayer::on_closed(const base::Error& why) {
    if (client_ && why.code == "EOF") {
        client_->on_end();
        refuse(client_->why());
    } else {
        refuse(why);
    }
}

void WebSocketLayer::finish(base::ByteView early) {
    below_->stop_reading();
    const bool has_tls =
        (server_ ? server_->subprotocol() : client_->subprotocol()) == http::tls_subprotocol;
    auto above = std::make_unique<WebSocketStream>(
        *loop_, std::move(below_),
        http::WebSocket::Options{
            .role = server_ ? http::WebSocket::Role::server : http::WebSocket::Role::client,
            .max_frame = target_.max_frame,
            .carries_frames = !has_tls},
        random_, base::Bytes(early.begin(), early.end()));
    const Done done = std::move(done_);
    if (has_tls) {
        return tls_->begin(*loop_, std::move(above), done);
    }
    done(std::unique_ptr<io::Stream>(std::move(above)));  // may destroy this
}

void WebSocketLayer::refuse(const base::Error& why) {
    // A listener's report has the address already.
    const std::string at = server_ ? std::string() : target_.text() + ": ";
    const Done done = std::move(done_);
    done(base::Error{why.code, at + why.detail});  // may destroy this
}

}  // namespace

std::unique_ptr<Layer> websocket_layer(const Target& target, Role role, InnerTls inner,
                                       std::unique_ptr<Layer> tls) {
    return std::make_unique<WebSocketLayer>(target, role, inner, std::move(tls));
}

}  // namespace jetway::transport
