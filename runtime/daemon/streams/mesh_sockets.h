// MeshSockets: byte streams of the mesh as io::Stream, so that TLS can run over them.
//
// Their handlers are called only from turn(). The bytes arrive while the router reads a link, and
// what they cause must not call the router again.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "router/streams/streams.h"
#include "runtime/io/loop.h"
#include "runtime/io/stream.h"

namespace jetway::daemon {

class MeshSockets {
public:
    // `wake` must cause a turn of `streams` and of this object. The sockets may outlive both.
    MeshSockets(io::Loop& loop, streams::Streams& streams, std::function<void()> wake)
        : loop_(loop), streams_(streams), wake_(std::move(wake)) {}
    ~MeshSockets();
    MeshSockets(const MeshSockets&) = delete;
    MeshSockets& operator=(const MeshSockets&) = delete;

    // The socket can be written at once. If the machine refuses, it is closed with that error.
    base::Result<std::unique_ptr<io::Stream>> open(const std::string& machine,
                                                   base::ByteView request);
    // Null if the stream is gone.
    std::unique_ptr<io::Stream> accept(streams::StreamId stream, const std::string& machine);

    void turn();
    bool has_news() const { return !news_.empty(); }
    base::Instant next_deadline() const {
        return lingering_.empty() ? base::never : lingering_.begin()->first;
    }

private:
    class End;
    class Socket;

    io::Loop& loop_;
    streams::Streams& streams_;
    std::function<void()> wake_;
    std::set<End*> alive_;
    std::map<streams::StreamId, std::shared_ptr<End>> ends_;  // as long as their streams exist
    std::vector<std::shared_ptr<End>> news_;
    std::multimap<base::Instant, streams::StreamId> lingering_;  // closed, and still sending
};

}  // namespace jetway::daemon
