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
    streams::Streams* streams() const {
        return all != nullptr && !is_gone_ ? &all->streams_ : nullptr;
    }
    void reset(const base::Error& why) {
        if (streams::Streams* mesh = streams()) {
            mesh->reset(id, why);
            all->wake_();
            forget();
        }
    }
    void deliver();

    MeshSockets* all;
    streams::StreamId id = 0;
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
        is_gone_ = true;
        all->ends_.erase(id);
    }

    std::deque<Received> received_;
    std::optional<base::Error> closed_;
    bool is_listed_ = false;
    bool is_gone_ = false;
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
        if (end_->all != nullptr) {
            end_->all->wake_();
        }
    }
    void stop_reading() override { end_->is_reading = false; }
    bool busy() const override { return end_->is_busy; }
    std::size_t unfinished_bytes() const override { return 0; }
    std::size_t write(std::vector<io::WriteChunk>&& chunks) override {
        const std::vector<io::WriteChunk> taken = std::move(chunks);
        streams::Streams* mesh = is_open() ? end_->streams() : nullptr;
        if (mesh == nullptr) {
            return 0;
        }
        std::size_t size = 0;
        for (const io::WriteChunk& chunk : taken) {
            // TlsStream uses a small buffer again.
            const bool can_share = chunk.own.empty() && chunk.view().size() >= shared_bytes_min;
            const auto owner = std::const_pointer_cast<base::Bytes>(chunk.shared.owner);
            mesh->send(end_->id, chunk.view(), can_share ? &owner : nullptr);
            size += chunk.view().size();
        }
        end_->is_busy = mesh->room(end_->id) == 0;
        end_->all->wake_();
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
        streams::Streams* mesh = end_->streams();
        if (std::exchange(end_->socket, nullptr) == nullptr || mesh == nullptr) {
            return;
        }
        if (!last_words.empty()) {
            mesh->send(end_->id, last_words, nullptr);
        }
        mesh->end(end_->id);
        end_->list();
        end_->all->lingering_.emplace(end_->all->loop_.now() + at_most, end_->id);
        end_->all->wake_();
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
        if (streams::Streams* mesh = streams()) {
            mesh->passed_on(id, next.bytes.size());
        }
        if (socket != nullptr) {
            socket->handler()->on_read(next.bytes, next.owner);
        }
    }
    if (socket != nullptr && is_busy && streams() != nullptr && streams()->room(id) > 0) {
        is_busy = false;
        socket->handler()->on_writable();
    }
    if (socket != nullptr && closed_ && received_.empty() && socket->handler() != nullptr) {
        io::StreamHandler* handler = socket->handler();
        socket->shutdown_then_close();
        handler->on_closed(*closed_);
    }
}

MeshSockets::~MeshSockets() {
    for (End* end : alive_) {
        end->all = nullptr;
    }
}

base::Result<std::unique_ptr<io::Stream>> MeshSockets::open(const std::string& machine,
                                                            base::ByteView request) {
    const auto end = std::make_shared<End>(*this);
    const base::Result<streams::StreamId> id = streams_.open(machine, request, *end, loop_.now());
    if (!id) {
        return id.error();
    }
    end->id = *id;
    ends_.emplace(*id, end);
    wake_();
    return std::unique_ptr<io::Stream>(std::make_unique<Socket>(end, machine));
}

std::unique_ptr<io::Stream> MeshSockets::accept(streams::StreamId stream,
                                                const std::string& machine) {
    const auto end = std::make_shared<End>(*this);
    if (!streams_.accept(stream, *end)) {
        return nullptr;
    }
    end->id = stream;
    ends_.emplace(stream, end);
    return std::make_unique<Socket>(end, machine);
}

void MeshSockets::turn() {
    while (next_deadline() <= loop_.now()) {
        if (const auto end = ends_.find(lingering_.begin()->second); end != ends_.end()) {
            end->second->reset({"closed", "the other router closed the connection"});
        }
        lingering_.erase(lingering_.begin());
    }
    for (const std::shared_ptr<End>& end : std::exchange(news_, {})) {
        end->deliver();
    }
}

}  // namespace jetway::daemon
