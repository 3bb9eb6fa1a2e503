// LocalProxy: serves `names.proxy`. It waits until a client has named its target, resolves that as
// the mesh's DNS does, and gives the connection to ByteStreams, like that of a forward.
//
// Promises: it dials nothing itself, so it leads only to services. `limits.handshakes` and
// `limits.handshake_timeout` bound the clients that have not named a target.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/failure_log.h"
#include "config/deployment.h"
#include "protocols/http/proxy_session.h"
#include "runtime/daemon/clients.h"
#include "runtime/daemon/dns/name_server.h"
#include "runtime/daemon/streams/byte_streams.h"

namespace jetway::daemon {

class LocalProxy {
public:
    // All are borrowed.
    LocalProxy(Carriers& carriers, ByteStreams& streams, NameServer& names);
    ~LocalProxy();

    void accept(std::unique_ptr<io::Stream> client, router::Arrival who,
                const config::HandshakeBounds& bounds);
    router::ProcessFigures::Clients clients() const;

private:
    class Handshake;

    base::Result<std::string> destination_of(const http::ProxyTarget& target);
    void note_refused(const std::string& owner, const base::Error& why, bool is_logged);

    Carriers& carriers_;
    ByteStreams& streams_;
    NameServer& names_;
    ClientTable<Handshake> handshakes_;
    base::FailureLog failures_;
};

}  // namespace jetway::daemon
