// StreamUse: who uses one end of a byte stream, and for what. The functions apply the access rules to
// it (docs/security.md). Both ends of a stream apply them, so neither has to trust the other.
#pragma once

#include <cstdint>
#include <string>

#include "router/connections/options.h"

namespace jetway::router {

struct StreamUse {
    enum class Purpose : std::uint8_t {
        instance,  // it leads to an instance with an address
        proxy,     // it leads to the HAProxy of this machine, which applies HTTP rules
        call,      // a streamed call: the handler opens it, back to the caller
        router,    // it carries TLS between two routers: a tunnel, or a renewal
    };

    Purpose purpose = Purpose::instance;
    bool opened_here = false;
    bool is_protected = false;   // its messages travel only through tunnels
    bool is_authorized = false;  // see StreamCaller
    std::string service{};
    std::string named{};    // see StreamTarget
    std::string owner{};    // who uses the stream
    std::string machine{};  // of the other end
    std::string address{};  // the instance's address, the call's ticket, or the router's purpose
    std::string peer{};     // see envelope::StreamRequest

    // True if the program at this end gets the requests.
    bool is_server() const { return opened_here == (purpose == Purpose::call); }
};

// True if a stream that this router opens must go through a tunnel.
bool takes_tunnel(const Options& options, const StreamUse& use);
// Why the access rules don't allow the stream.
Refused why_forbidden(const Options& options, const StreamUse& use);

}  // namespace jetway::router
