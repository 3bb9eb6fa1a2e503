#include "router/connections/arrival.h"

#include "base/address.h"

namespace jetway::router {

std::string owner_of(const Arrival& arrival) {
    if (arrival.user) {
        return "user " + std::to_string(arrival.user->uid);
    }
    if (arrival.in_process && arrival.peer_address.find(':') == std::string::npos) {
        return "this router";
    }
    std::string host = arrival.peer_address.substr(0, arrival.peer_address.rfind(':'));
    if (host.size() > 2 && host.front() == '[') {
        host = host.substr(1, host.size() - 2);
    }
    return "address " + (base::is_loopback_host(host) ? "127.0.0.1" : host);
}

bool is_of_this_machine(const Arrival& arrival) {
    return arrival.user || arrival.tcp_user || owner_of(arrival) == "address 127.0.0.1";
}

}  // namespace jetway::router
