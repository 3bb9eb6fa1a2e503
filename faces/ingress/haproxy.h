// Writes the files with which HAProxy carries out the rules (routing.h):
//
//   haproxy.cfg   everything but the keys. When it changes, HAProxy has to reload it.
//   routes.map    the placement of each key. HAProxy takes a new one at once, as a whole.
//
// So a new table of keys never disturbs a connection, and a reload doesn't either: the old process
// finishes what it has begun.
#pragma once

#include <string>
#include <vector>

#include "faces/ingress/routing.h"
#include "faces/ingress/service_rules.h"
#include "protocols/tracing/options.h"

namespace jetway::ingress {

// Where HAProxy and Jetway meet.
struct Site {
    std::string folder;  // absolute: for both files and HAProxy's sockets
    std::vector<envelope::InstanceAddress> listen;  // http and https
    // For https: a file or a folder with certificates, each with its key. HAProxy reads it again when
    // `certificate_state` is another text.
    std::string certificate{};
    std::string certificate_state{};
    tracing::Options tracing{};

    std::string messages() const { return folder + "/messages.sock"; }  // for /svc
    std::string debug() const { return folder + "/debug.sock"; }        // for /debug
    std::string spans() const { return folder + "/spans.sock"; }
};

// What HAProxy can't find out about an endpoint as other programs do.
struct Resolved {
    std::string address{};  // IP:PORT of a name; empty if it has none
    // For https:// with an IP address: a name of a trusted certificate that is for this address.
    std::string certified_name{};

    friend bool operator==(const Resolved&, const Resolved&) = default;
};
using ResolvedEndpoints = std::map<std::string, Resolved>;  // by the endpoint's text

// HOST:PORT, with brackets around an IPv6 address.
std::string place_of(const envelope::InstanceAddress& address);

// The name of the backend of a placement.
std::string backend_of(const std::string& placement);

// Without the map.
HaproxyConfig haproxy_config(const Routing& routing, const Site& site,
                             const Services& services = {}, const ResolvedEndpoints& resolved = {});

// The lines of the map, each with its newline. `loaded` is a time for people.
std::vector<std::string> haproxy_map(const Routing& routing, const std::string& loaded);

}  // namespace jetway::ingress
