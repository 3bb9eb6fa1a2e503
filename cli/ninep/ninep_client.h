// NinepClient: a blocking client of a 9P server, for `jetway 9p`. faces/mounts/client.h speaks the
// protocol.
//
// A call returns when the answer comes or the connection ends. SIGINT and SIGTERM flush the request
// at the server; the call then returns EINTR.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/result.h"
#include "faces/mounts/client.h"
#include "runtime/client/runtime.h"
#include "runtime/io/loop/signals.h"
#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/dialler.h"

namespace jetway::cli {

struct NinepOptions {
    std::string at;       // 9p://…, 9p+unix://… or the path of a socket; empty: the router's
    std::string socket;   // of the router
    std::string aname;    // the tree to attach to
    std::string user;     // empty: the user who runs this
    std::string dialect;  // offered first: 9P2000.L or 9P2000
    base::Duration timeout = std::chrono::seconds(5);  // for connecting, and for each request
    bool may_park = false;                             // requests have no time limit
};

// The socket where the router serves /svc. Error `no-router` if there are several routers, or if
// its address is not a Unix socket.
base::Result<std::string> find_svc(const std::string& socket);

class NinepClient final : private io::StreamHandler {
public:
    explicit NinepClient(const NinepOptions& options);
    ~NinepClient() override;

    // Connects, attaches, and walks to the path in the address.
    base::Result<mounts::Client::Root> connect();

    template <typename Value, typename Start>
    base::Result<Value> call(Start start) {
        auto answer = std::make_shared<std::optional<base::Result<Value>>>();
        const mounts::Client::OperationPtr asked = start(typename mounts::Client::Callback<Value>(
            [answer](base::Result<Value> value) { *answer = std::move(value); }));
        wait([&] { return answer->has_value(); }, asked);
        return std::move(**answer);
    }

    // Paths work with and without a leading `/svc`.
    base::Result<mounts::Client::Found> walk(ninep::Fid from, const std::string& path);
    base::Result<ninep::Opened> open(ninep::Fid fid, const ninep::OpenMode& mode);
    // Returns 0 bytes at the end of the file.
    base::Result<base::Bytes> read(ninep::Fid fid, std::uint64_t offset);
    // Writes everything, or returns an error.
    base::Result<void> write(ninep::Fid fid, std::uint64_t offset, const std::string& data);
    base::Result<ninep::FileInfo> stat(ninep::Fid fid);
    // A file of /svc sends its request when it is closed, so that can fail.
    base::Result<void> clunk(ninep::Fid fid);

    // Waits for `how_long`. False if a signal came first.
    bool pause(base::Duration how_long);
    bool interrupted() const { return interrupted_; }
    void interrupt() { interrupted_ = true; }
    client::Runtime& runtime() { return runtime_; }
    mounts::Client& client() { return *client_; }
    const std::string& address() const { return address_; }

private:
    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_writable() override { send(); }
    void on_closed(const base::Error& why) override;
    void send();
    void wait(const std::function<bool()>& done, const mounts::Client::OperationPtr& asked);
    base::Result<mounts::Client::Found> walk_names(ninep::Fid from,
                                                   const ninep::File::Names& names);
    base::Error with_reason(base::Error refusal);
    base::Result<void> dial(const io::Endpoint& to);
    base::Result<mounts::Client::Root> attach(const std::string& aname);
    base::Result<mounts::Client::Root> attach_below(const std::string& path);

    NinepOptions options_;
    client::Runtime runtime_;
    bool interrupted_ = false;
    io::Signals signals_;
    std::string address_;
    ninep::Fid router_root_ = ninep::no_fid;  // set by a walk into route/
    std::unique_ptr<mounts::Client> client_;
    std::unique_ptr<io::Stream> stream_;
};

}  // namespace jetway::cli
