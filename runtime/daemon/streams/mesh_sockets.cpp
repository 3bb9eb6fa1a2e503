#include "runtime/daemon/streams/mesh_sockets.h"

#include <deque>
#include <optional>
#include <utility>

namespace jetway::daemon {

// The handler of a stream. It outlives its Socket while the last bytes are sent.
class MeshSockets::End final : public streams::Handler, public std::enable_shared_from_this<End> {
public:
    explicit End(MeshSockets& owner) : all(&owner) { all->alive_.insert(this); }
    ~End() override {
        if (all != nullptr) {
            all->alive_.erase(this);
        }
    }
    End(const End&) = delete;
    End& operator=(const End&) = delete;

    void list() {
        if (all != nullptr && !std::exchange(is_listed_, true)) {
            all->news_.push_back(shared_from_this());
        }
    }
    // Null once the stream is gone.
    router::StreamEnd* mesh() const { return all != nullptr ? stream.get() : nullptr; }
    void reset(const base::Error& why) {
        if (mesh() != nullptr) {
            stream->reset(why, all->now());
            forget();
        }
    }
    void deliver();

    MeshSockets* all;
    std::shared_ptr<router::StreamEnd> stream;
    Socket* socket = nullptr;  // null once it is closed
    bool is_reading = false;
    bool is_busy = false;

private:
    struct Received {
        base::ByteView bytes;
        std::shared_ptr<base::Bytes> owner;
    };

    void on_opened() override {}
    void on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner) override {
        if (owner != nullptr) {
            received_.push_back({bytes, *owner});
        } else {
            const auto copy = std::make_shared<base::Bytes>(bytes.begin(), bytes.end());
            received_.push_back({*copy, copy});
        }
        list();
    }
    void on_end() override {
        closed_ = {"EOF", "the other router closed the connection"};
        list();
    }
    void on_room() override { list(); }
    void on_finished() override { forget(); }
    void on_broken(const base::Error& why) override {
        closed_ = why;
        forget();
    }
    void forget() {
        list();  // keeps this alive until the next turn
        stream = nullptr;
        all->ends_.erase(shared_from_this());
    }

    std::deque<Received> received_;
    std::optional<base::Error> closed_;
    bool is_listed_ = false;
};

class MeshSockets::Socket final : public io::Stream {
public:
    Socket(std::shared_ptr<End> end, std::string machine)
        : end_(std::move(end)), machine_(std::move(machine)) {
        end_->socket = this;
    }
    ~Socket() override { Socket::close(); }

    using io::Stream::handler;

    void start_reading() override {
        end_->is_reading = true;
        end_->list();
    }
    void stop_reading() override { end_->is_reading = false; }
    bool busy() const override { return end_->is_busy; }
    std::size_t unfinished_bytes() const override { return 0; }
    std::size_t write(std::vector<io::WriteChunk>&& chunks) override {
        const std::vector<io::WriteChunk> taken = std::move(chunks);
        router::StreamEnd* mesh = is_open() ? end_->mesh() : nullptr;
        if (mesh == nullptr) {
            return 0;
        }
        std::size_t size = 0;
        for (const io::WriteChunk& chunk : taken) {
            // TlsStream uses a small buffer again.
            const bool can_share = chunk.own.empty() && chunk.view().size() >= shared_bytes_min;
            const auto owner = std::const_pointer_cast<base::Bytes>(chunk.shared.owner);
            mesh->send(chunk.view(), can_share ? &owner : nullptr, end_->all->now());
            size += chunk.view().size();
        }
        end_->is_busy = mesh->room() == 0;
        return size;
    }

    bool is_open() const override { return end_->socket != nullptr; }
    void close() override { Socket::reset({"closed", "the other router closed the connection"}); }
    void reset(const base::Error& why) override {
        if (std::exchange(end_->socket, nullptr) != nullptr) {
            end_->reset(why);
        }
    }
    void end_with(base::Bytes last_words, base::Duration at_most) override {
        router::StreamEnd* mesh = end_->mesh();
        if (std::exchange(end_->socket, nullptr) == nullptr || mesh == nullptr) {
            return;
        }
        if (!last_words.empty()) {
            mesh->send(last_words, nullptr, end_->all->now());
        }
        mesh->end(end_->all->now());
        end_->list();
        end_->all->lingering_.emplace(end_->all->now() + at_most, end_);
        end_->all->timer_.set(end_->all->lingering_.begin()->first);
    }

    io::PeerCredentials peer_credentials() const override { return {}; }
    const std::string& peer_name() const override { return machine_; }
    const std::string& local_name() const override { return no_name_; }
    bool encrypted() const override { return false; }
    const std::vector<std::string>& certified() const override { return no_names_; }

private:
    static constexpr std::size_t shared_bytes_min = std::size_t{32} << 10U;

    std::shared_ptr<End> end_;
    std::string machine_;
    std::string no_name_;
    std::vector<std::string> no_names_;
};

// Each call of the handler may close or destroy the socket.
void MeshSockets::End::deliver() {
    is_listed_ = false;
    while (!received_.empty() && (socket == nullptr || is_reading)) {
        const Received next = std::move(received_.front());
        received_.pop_front();
        if (mesh() != nullptr) {
            stream->passed_on(next.bytes.size());
        }
        if (socket != nullptr) {
            socket->handler()->on_read(next.bytes, next.owner);
        }
    }
    if (socket != nullptr && is_busy && mesh() != nullptr && stream->room() > 0) {
        is_busy = false;
        socket->handler()->on_writable();
    }
    if (socket != nullptr && closed_ && received_.empty() && socket->handler() != nullptr) {
        io::StreamHandler* handler = socket->handler();
        socket->shutdown_then_close();
        handler->on_closed(*closed_);
    }
}

MeshSockets::MeshSockets(Carriers& carriers)
    : carriers_(carriers), timer_(carriers.loop(), [this] { end_lingering(); }) {}

MeshSockets::~MeshSockets() {
    for (End* end : alive_) {
        end->all = nullptr;
    }
}

base::Result<std::unique_ptr<io::Stream>> MeshSockets::open(const std::string& machine,
                                                            std::string_view purpose) {
    const auto end = std::make_shared<End>(*this);
    router::StreamEnds::Opened stream =
        carriers_.router().stream_ends(now()).open_to_router(machine, purpose, *end);
    if (!stream) {
        return stream.error();
    }
    return add(end, std::move(*stream));
}

std::unique_ptr<io::Stream> MeshSockets::accept(const std::shared_ptr<router::StreamEnd>& stream) {
    const auto end = std::make_shared<End>(*this);
    return carriers_.router().stream_ends(now()).accept(*stream, *end) ? add(end, stream) : nullptr;
}

std::unique_ptr<io::Stream> MeshSockets::add(const std::shared_ptr<End>& end,
                                             std::shared_ptr<router::StreamEnd> stream) {
    end->stream = std::move(stream);
    ends_.insert(end);
    return std::make_unique<Socket>(end, end->stream->use().machine);
}

void MeshSockets::end_lingering() {
    while (!lingering_.empty() && lingering_.begin()->first <= now()) {
        if (const std::shared_ptr<End> end = lingering_.begin()->second.lock()) {
            end->reset({"closed", "the other router closed the connection"});
        }
        lingering_.erase(lingering_.begin());
    }
    timer_.set(lingering_.empty() ? base::never : lingering_.begin()->first);
}

void MeshSockets::turn() {
    for (const std::shared_ptr<End>& end : std::exchange(news_, {})) {
        end->deliver();
    }
}

}  // namespace jetway::daemon
