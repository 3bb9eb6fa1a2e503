// MeshSockets: byte streams of the mesh as io::Stream, so that TLS can run over them.
//
// Their handlers are called only from turn(). The bytes arrive while the router reads a link, and
// what they cause must not call the router again.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "runtime/daemon/carriers.h"

namespace jetway::daemon {

class MeshSockets {
public:
    // `carriers` is borrowed. The sockets may outlive this object.
    explicit MeshSockets(Carriers& carriers);
    ~MeshSockets();
    MeshSockets(const MeshSockets&) = delete;
    MeshSockets& operator=(const MeshSockets&) = delete;

    // The socket can be written at once. If the machine refuses, it is closed with that error.
    base::Result<std::unique_ptr<io::Stream>> open(const std::string& machine,
                                                   std::string_view purpose);
    // Null if the stream is gone.
    std::unique_ptr<io::Stream> accept(const std::shared_ptr<router::StreamEnd>& stream);

    void turn();
    bool has_news() const { return !news_.empty(); }

private:
    class End;
    class Socket;

    base::Instant now() const { return carriers_.loop().now(); }
    std::unique_ptr<io::Stream> add(const std::shared_ptr<End>& end,
                                    std::shared_ptr<router::StreamEnd> stream);
    void end_lingering();

    Carriers& carriers_;
    std::set<End*> alive_;
    std::set<std::shared_ptr<End>> ends_;  // as long as their streams exist
    std::vector<std::shared_ptr<End>> news_;
    std::multimap<base::Instant, std::weak_ptr<End>> lingering_;  // closed, and still sending
    io::Timer timer_;
};

}  // namespace jetway::daemon
