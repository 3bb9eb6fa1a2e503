// HttpMessages: answers the requests for /svc that HAProxy sends on, by asking services through the
// router (faces/http/message.h).
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "faces/http/message.h"
#include "runtime/client/client.h"
#include "runtime/io/sockets/listener.h"
#include "runtime/io/sockets/local_peers.h"

namespace jetway::ingress {

class HttpMessages {
public:
    // Listens at a Unix socket.
    HttpMessages(client::Runtime& runtime, const client::RouterAccess& access,
                 const std::string& socket);
    ~HttpMessages();
    HttpMessages(const HttpMessages&) = delete;
    HttpMessages& operator=(const HttpMessages&) = delete;

    // The services that can be asked.
    void allow(std::set<std::string> services) { services_ = std::move(services); }
    // Why it doesn't listen, if it doesn't.
    const std::optional<base::Error>& fault() const { return fault_; }

private:
    class Connection;

    void remove(std::uint64_t connection);

    client::Runtime& runtime_;
    client::Client router_;
    std::set<std::string> services_;
    io::LocalPeers sockets_;
    std::uint64_t last_ = 0;
    std::map<std::uint64_t, std::unique_ptr<Connection>> connections_;
    std::vector<std::unique_ptr<Connection>> ended_;
    io::Timer reaper_;
    std::unique_ptr<io::Listener> listener_;
    std::optional<base::Error> fault_;
};

}  // namespace jetway::ingress
