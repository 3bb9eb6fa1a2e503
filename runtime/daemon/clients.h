// The clients of the servers inside the router: 9P, HTTP and the debug terminal.
//
//     ClientTable    owns a server's connections, limits and counts them, and chooses the one that
//                    gives way to a new one
//     ClientStream   the socket of one: writes one answer at a time, reads only while its session
//                    wants input, and closes it when the client stops reading
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/time.h"
#include "router/connections/arrival.h"
#include "router/connections/process_figures.h"
#include "router/router.h"
#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/local_peers.h"

namespace jetway::daemon {

// Describes the other end of a stream, as the kernel and TLS report it.
router::Arrival arrival_of(router::Entry by, const io::Stream& stream);

// The same for a client of a listener. It also finds the user behind a TCP connection from this
// machine, so call it before the first read.
router::Arrival arrival_of_client(const io::Stream& stream, io::LocalPeers& peers);
// Says why the account at the other end of that stream isn't one of `accounts`.
router::Refused why_not_trusted(const router::LocalAccounts& accounts, const io::Stream& stream,
                                io::LocalPeers& peers);

// A client of 9P or HTTP may ask for changes to the router. On a Unix socket, the rights of its user
// decide about them. Elsewhere it needs the listener's `write`, and all rights of this machine. A
// member's certificate doesn't give those.
router::Arrival with_write_right(router::Arrival who, bool write, const router::ClientRules& rules);

class ClientStream {
public:
    // Starts reading. If the client takes no byte of a write for `patience`, the stream is closed
    // and `on_stalled` is called. `handler` is borrowed and outlives this.
    ClientStream(io::Loop& loop, std::unique_ptr<io::Stream> stream, io::StreamHandler& handler,
                 base::Duration patience, std::function<void()> on_stalled);

    const io::Stream& get() const { return *stream_; }
    bool is_open() const { return stream_->is_open(); }
    bool busy() const { return stream_->busy(); }
    bool writable() const { return stream_->is_open() && !stream_->busy(); }

    // Call it only while writable(). Without bytes it does nothing.
    void write(base::Bytes bytes);
    void read_while(bool wanted);
    // Closes the stream once everything is written, with these last words.
    void end(std::string_view last_words = {});
    // Closes it at once.
    void close() { stream_->close(); }

private:
    void check_progress();

    io::Loop& loop_;
    std::unique_ptr<io::Stream> stream_;
    base::Duration patience_;
    std::function<void()> on_stalled_;
    bool reading_ = true;
    std::size_t unwritten_ = 0;    // bytes, when check_progress() last looked
    base::Instant progress_at_{};  // when that number last changed
    io::Timer timer_;              // runs only while something is being written
};

// What counts when a client must give way to a new one.
struct Seat {
    std::string_view owner;    // see router::owner_of
    base::Instant idle_since;  // never if it is busy
};

// Chooses the client that gives way when `owner` comes and there is no room; nothing if the new
// one must be refused. An owner who has fewer clients than the new one's owner loses none. Idle
// clients go first: of the owner who has the most, the one that has been idle longest. A busy
// client goes only if its owner will still have at least as many as the new one's owner.
std::optional<std::size_t> choose_to_leave(const std::vector<Seat>& seats, std::string_view owner);

// A Client has owner() and idle_since(), as in Seat.
template <typename Client>
class ClientTable {
public:
    ClientTable(io::Loop& loop, std::size_t limit)
        : loop_(loop),
          limit_(limit),
          reaper_(loop, [this] { std::exchange(ended_, {}).clear(); }) {}

    // Clients that are connected stay, even above the new limit.
    void set_limit(std::size_t limit) { limit_ = limit; }
    std::size_t limit() const { return limit_; }
    bool is_full() const { return clients_.size() >= limit_; }
    void count_refused() { ++counters_.refused; }

    // If the table is full, tells the client that gives way to leave(), and reports that its owner
    // has too many. Returns false if none gives way: then the new client is refused, and its owner
    // has too many. `limit` and `what` are for the report: "httpClients", "HTTP connections".
    bool make_room(const std::string& owner, router::Router& router, const char* limit,
                   const std::string& what) {
        if (!is_full()) {
            return true;
        }
        Client* other = gives_way(owner);
        const std::string greedy = other != nullptr ? other->owner() : owner;
        router.note_limit(limit, greedy,
                          greedy + " has too many of the " + std::to_string(limit_) + " " + what +
                              ": close some of them",
                          loop_.now());
        if (other == nullptr) {
            count_refused();
            return false;
        }
        other->leave();
        return true;
    }

    // The client with the greatest size(client), or nullptr if all are 0.
    template <typename Size>
    Client* greatest(const Size& size) const {
        Client* found = nullptr;
        std::size_t most = 0;
        for (const auto& [key, client] : clients_) {
            if (const std::size_t its = size(*client); its > most) {
                found = key;
                most = its;
            }
        }
        return found;
    }

    // A copy, so that the caller can remove clients.
    std::vector<Client*> all() const {
        std::vector<Client*> clients;
        clients.reserve(clients_.size());
        for (const auto& [key, client] : clients_) {
            clients.push_back(key);
        }
        return clients;
    }

    void add(std::unique_ptr<Client> client) {
        Client* key = client.get();
        clients_.emplace(key, std::move(client));
    }
    bool contains(Client* client) const { return clients_.count(client) != 0; }

    // The client is destroyed in a later turn of the loop, because it may be the caller. Removing
    // it twice does nothing.
    void remove(Client* client) {
        const auto found = clients_.find(client);
        if (found != clients_.end()) {
            ended_.push_back(std::move(found->second));
            clients_.erase(found);
            reaper_.set(loop_.now());
        }
    }
    void remove_stalled(Client* client) {
        ++counters_.stalled;
        remove(client);
    }

    router::ProcessFigures::Clients counters() const {
        return {clients_.size(), counters_.refused, counters_.stalled};
    }

private:
    // The client that must leave a full table before one of `owner` can be added, or nullptr.
    Client* gives_way(const std::string& owner) const {
        std::vector<Seat> seats;
        std::vector<Client*> clients;
        for (const auto& [key, client] : clients_) {
            seats.push_back({client->owner(), client->idle_since()});
            clients.push_back(key);
        }
        const std::optional<std::size_t> chosen = choose_to_leave(seats, owner);
        return chosen ? clients[*chosen] : nullptr;
    }

    io::Loop& loop_;
    std::size_t limit_;
    router::ProcessFigures::Clients counters_;
    std::unordered_map<Client*, std::unique_ptr<Client>> clients_;
    std::vector<std::unique_ptr<Client>> ended_;
    io::Timer reaper_;
};

}  // namespace jetway::daemon
