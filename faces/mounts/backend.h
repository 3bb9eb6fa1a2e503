// Backend: one instance of a 9P service, shared by all users: its connection, who is attached, and
// whether it is healthy.
//
//     idle --a user or a probe needs it--> connecting --> greeting --> ready
//      ^                                                                 |
//      +------------------------ the connection ends --------------------+
//
// A service's tree begins at the path in the instance's address. The Backend attaches to "" and
// walks there. If the server refuses that, it attaches with the path as aname, as servers such as
// diod require.
//
// A probe attaches as `nobody` and looks at the service's tree (probe.h). The router judges the
// instances that are registered here: it asks for probes, and hears of failures. Others are judged
// here, and are probed only while they are out.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "faces/mounts/client.h"
#include "faces/mounts/mount.h"
#include "router/services/health.h"

namespace jetway::mounts {

class Backend {
public:
    Backend(Mounts& mounts, std::string service, MountInstance what, base::Instant now);

    const std::string& service() const { return service_; }
    const MountInstance& what() const { return what_; }
    void set(MountInstance what) { what_ = std::move(what); }
    std::uint64_t id() const { return id_; }
    // True if users may be sent here.
    bool usable() const { return what_.announced && health_.usable() && !leaving_; }
    std::uint64_t load() const;

    // Null while there is no connection. Each connection has its own epoch.
    Client* client() { return state_ == State::ready ? client_.get() : nullptr; }
    std::uint64_t epoch() const { return epoch_; }
    // The root of the service's tree, attached as this user. All the user's files share the fid.
    // Fails like a request of connection.h.
    void root(const User& user, const Client::Callback<Client::Root>& then);

    // The number of fids in use. A deregistered instance is kept until it is 0.
    void use() { ++files_; }
    void unuse() { --files_; }
    std::size_t files() const { return files_; }
    void probe(const OnProbed& then);
    void leave() { leaving_ = true; }
    bool done() const { return leaving_ && files_ == 0; }
    // A request timed out.
    void on_timeout();

    void on_connected();
    void on_connect_failed(const base::Error& why);
    void on_bytes(base::ByteView bytes);
    void on_closed(const base::Error& why) { disconnected(why, false); }
    void on_deadline();
    void end_turn();
    base::Instant next_deadline() const;
    base::Bytes take_output() {
        return client_ != nullptr ? client_->connection().take_output() : base::Bytes();
    }
    void close();

private:
    enum class State { idle, connecting, greeting, ready };
    struct Attachment {
        bool ready = false;
        Client::Root root;
        std::vector<Client::Callback<Client::Root>> waiting;
    };
    using UserKey = std::pair<std::string, std::uint32_t>;

    void connect();
    void on_ready();
    void disconnected(const base::Error& why, bool out_at_once);
    void attach(const UserKey& user);
    void attach_next();
    void attach_and_walk(const UserKey& user);
    void attach_by_name(const UserKey& user);
    void on_attached(const UserKey& user, const base::Result<Client::Root>& root);
    void make_room();
    bool is_probed() const { return !leaving_ && !health_.usable(); }
    void probe_again();
    void failed(const base::Error& why, bool refused);
    void on_health(services::Health::Change change);
    // Wraps a callback so that it isn't called after the connection has ended.
    template <typename Value, typename Then>
    Client::Callback<Value> while_connected(Then then) {
        return [this, epoch = epoch_, then](const base::Result<Value>& result) {
            if (epoch == epoch_) {
                then(result);
            }
        };
    }

    Mounts& mounts_;
    std::string service_;
    MountInstance what_;
    std::uint64_t id_;
    services::Health health_;
    State state_ = State::idle;
    std::unique_ptr<Client> client_;
    std::vector<std::unique_ptr<Client>> ended_;  // destroyed at the end of the turn
    LinkId link_ = 0;
    std::uint64_t epoch_ = 0;
    std::map<UserKey, Attachment> users_;
    std::deque<UserKey> to_attach_;  // one at a time: two at once crash diod
    bool attaching_ = false;
    bool offer_linux_ = true;
    bool by_name_ = false;  // attaching with the path as aname has worked
    bool leaving_ = false;
    base::Error last_error_;
    std::uint64_t probe_ = 0;  // number of the latest probe; answers of earlier ones don't count
    std::size_t files_ = 0;
};

// A 9P service with its present instances.
struct Mounts::Service {
    std::shared_ptr<Backend> by_id(std::uint64_t id) const;
    // Chooses by the service's policy, leaving out those that were `tried`. Null if none is left.
    std::shared_ptr<Backend> choose(const std::vector<std::uint64_t>& tried, const User& user);

    std::string name;
    std::shared_ptr<services::Chooser> chooser;
    std::vector<std::shared_ptr<Backend>> backends;
    bool gone = false;
};

}  // namespace jetway::mounts
