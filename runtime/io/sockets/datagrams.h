// Datagrams: a UDP socket that answers the datagrams that it gets, or that talks to one server.
#pragma once

#include <functional>
#include <memory>

#include "base/bytes.h"
#include "base/result.h"
#include "runtime/io/loop/handle.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/sockets/endpoint.h"

namespace jetway::io {

class Datagrams {
public:
    struct Path {
        SocketAddress remote;
        SocketAddress local;  // where the datagram went; a wildcard socket has many addresses
    };
    // Both may destroy this object. Nothing is received after an error.
    using OnDatagram = std::function<void(base::ByteView bytes, const Path& from)>;
    using OnError = std::function<void()>;

    // The host must be written as a number.
    static base::Result<std::unique_ptr<Datagrams>> open(Loop& loop, const Endpoint& at,
                                                         OnDatagram on_datagram);
    // A socket at a random port that only hears `server`. `on_error`: the server can't be reached.
    static base::Result<std::unique_ptr<Datagrams>> connect(Loop& loop, const Endpoint& server,
                                                            OnDatagram on_datagram,
                                                            OnError on_error);
    ~Datagrams();
    Datagrams(const Datagrams&) = delete;
    Datagrams& operator=(const Datagrams&) = delete;

    // Where it listens. If port 0 was asked for, this has the real one.
    const Endpoint& bound() const { return bound_; }
    // Sends a datagram, or drops it if the system has no room for it now.
    void send(base::ByteView bytes, const Path& to) const;
    // The same after connect().
    void send(base::ByteView bytes) const;

private:
    Datagrams(Loop& loop, int socket, Endpoint bound, OnDatagram on_datagram);
    void receive();

    int socket_;
    Endpoint bound_;
    OnDatagram on_datagram_;
    OnError on_error_;
    std::shared_ptr<bool> alive_ = std::make_shared<bool>();  // expires with this object
    Handle<uv_poll_s> poll_;
};

}  // namespace jetway::io
