#include "runtime/io/sockets/stream_pair.h"

#include <optional>

#include "runtime/io/loop/timer.h"

namespace jetway::io {

namespace {

class PairedStream final : public Stream {
public:
    explicit PairedStream(Loop& loop) : loop_(loop), timer_(loop, [this] { deliver(); }) {}
    ~PairedStream() override { PairedStream::close(); }

    void connect(PairedStream& peer) {
        peer_ = &peer;
        peer.peer_ = this;
    }

    void start_reading() override {
        reading_ = true;
        wake();
    }
    void stop_reading() override { reading_ = false; }

    bool busy() const override { return false; }
    std::size_t unfinished_bytes() const override { return 0; }
    std::size_t write(std::vector<WriteChunk>&& chunks) override {
        std::size_t size = 0;
        for (const WriteChunk& chunk : chunks) {
            send(chunk.view());
            size += chunk.view().size();
        }
        chunks.clear();
        return size;
    }
    void end_writing() override {
        if (peer_ != nullptr && peer_->eof_ == Eof::none) {
            peer_->eof_ = Eof::pending;
            peer_->wake();
        }
    }

    bool is_open() const override { return open_; }
    void close() override {
        PairedStream::end_writing();
        disconnect({"ECONNRESET", "the connection was closed"}, half_open_timeout);
    }
    void reset(const base::Error& why) override { disconnect(why, {}); }
    void end_with(base::Bytes last_words, base::Duration /*at_most*/) override {
        send(last_words);
        close();
    }

    PeerCredentials peer_credentials() const override { return {}; }
    const std::string& peer_name() const override { return name_; }
    const std::string& local_name() const override { return name_; }
    bool encrypted() const override { return false; }
    const std::vector<std::string>& certified() const override { return certified_; }

private:
    enum class Eof { none, pending, delivered };
    static constexpr base::Duration half_open_timeout = std::chrono::seconds(2);

    void wake() { timer_.set(open_ ? loop_.now() : base::never); }

    void send(base::ByteView bytes) {
        if (peer_ != nullptr) {
            base::append(peer_->input_, bytes);
            peer_->wake();
        }
    }

    void disconnect(const base::Error& why, base::Duration delay) {
        open_ = false;
        timer_.cancel();
        if (PairedStream* const peer = std::exchange(peer_, nullptr)) {
            peer->peer_ = nullptr;
            peer->error_ = why;
            peer->error_at_ = loop_.now() + delay;
            peer->wake();
        }
    }

    // One event in each turn, because the handler may destroy this stream.
    void deliver() {
        if (reading_ && !input_.empty()) {
            wake();
            const auto bytes = std::make_shared<base::Bytes>(std::exchange(input_, {}));
            handler()->on_read(*bytes, bytes);
        } else if (reading_ && eof_ == Eof::pending) {
            wake();
            eof_ = Eof::delivered;
            if (!handler()->on_end()) {
                fail({"EOF", "the connection was closed"});
            }
        } else if (error_ && loop_.now() < error_at_) {
            timer_.set(error_at_);
        } else if (error_ && handler() != nullptr) {
            fail(base::Error(*error_));
        }
    }

    void fail(const base::Error& why) {
        close();
        handler()->on_closed(why);  // may destroy this
    }

    Loop& loop_;
    PairedStream* peer_ = nullptr;  // null once either stream is closed
    bool open_ = true;
    bool reading_ = false;
    base::Bytes input_;
    Eof eof_ = Eof::none;
    std::optional<base::Error> error_;
    base::Instant error_at_{};
    const std::string name_ = "this process";
    const std::vector<std::string> certified_{};
    Timer timer_;
};

}  // namespace

std::pair<std::unique_ptr<Stream>, std::unique_ptr<Stream>> stream_pair(Loop& loop) {
    auto one = std::make_unique<PairedStream>(loop);
    auto other = std::make_unique<PairedStream>(loop);
    one->connect(*other);
    return {std::move(one), std::move(other)};
}

}  // namespace jetway::io
