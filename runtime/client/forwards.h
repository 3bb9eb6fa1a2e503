// Forwards: connects programs to a service, each with a connection of its own.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "runtime/client/client.h"
#include "runtime/client/relay.h"
#include "runtime/client/service_dialler.h"
#include "runtime/io/loop/timer.h"

namespace jetway::client {

class Forwards {
public:
    using OnError = std::function<void(const base::Error&)>;

    // `access` must outlive this object. `on_error` is not called for an error that repeats.
    Forwards(io::Loop& loop, const RouterAccess& access, std::string service, OnError on_error);

    void add(std::unique_ptr<io::Stream> program);
    // For new connections.
    void set_service(std::string service) { service_ = std::move(service); }
    bool empty() const { return connections_.empty(); }
    struct Uploads {
        std::size_t unfinished = 0;    // connections whose bytes the router has not taken yet
        std::size_t broken = 0;        // so far, by the mesh
        std::uint64_t sent_bytes = 0;  // so far
    };
    Uploads uploads() const;

private:
    struct Connection {
        std::unique_ptr<io::Stream> program;  // until the service is reached
        std::unique_ptr<ServiceDialler> dialler;
        std::unique_ptr<Relay> relay;
    };

    void on_dialled(std::uint64_t id, base::Result<std::unique_ptr<io::Stream>> service);
    void complain_once(const base::Error& why);
    void end(std::uint64_t id);

    io::Loop& loop_;
    const RouterAccess& access_;
    std::string service_;
    OnError on_error_;
    std::uint64_t last_ = 0;
    Uploads of_ended_;
    std::string last_complaint_;
    std::unordered_map<std::uint64_t, Connection> connections_;
    std::vector<Connection> ended_;
    io::Timer reaper_;
};

}  // namespace jetway::client
