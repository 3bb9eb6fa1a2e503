// MeshServices: follows the instances of services of the mesh, and gives each a place where HAProxy
// reaches it.
//
//     the router ──subscribe──► instances ──► a Unix socket for each, which leads through the mesh
//                                             (or its own address, if it is on this machine)
//
// If the router is gone, the instances stay as they were.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>

#include "envelope/json.h"
#include "faces/ingress/haproxy.h"
#include "runtime/client/forwards.h"
#include "runtime/ingress/output.h"
#include "runtime/io/sockets/listener.h"

namespace jetway::ingress {

class MeshServices {
public:
    // `access` must outlive this object. `folder` is for the sockets. `on_change` is called when
    // services() has changed.
    MeshServices(client::Runtime& runtime, const client::RouterAccess& access, const Output& output,
                 std::string folder, std::function<void()> on_change);

    // Follows these services and those that their rules lead to, and no others.
    void follow(const std::set<std::string>& services);
    // Leads to all instances through the router. It changes services() without `on_change`.
    void set_via_router(bool is_on);
    // Of each service that the router has told about.
    const Services& services() const { return known_; }
    // True if it knows all of them, or has waited long enough for the router.
    bool is_ready() const;

private:
    // The way to one instance.
    struct Way {
        std::unique_ptr<client::Forwards> forwards;
        std::unique_ptr<io::Listener> listener;
        base::Instant needed_at{};
    };

    void tend();
    void close_unused_ways();
    void ask(const std::string& service);
    void on_answer(const std::string& service, const envelope::Json& answer);
    Service service_of(const std::string& service, const envelope::Json& answer);
    Instance instance_of(const std::string& service, const envelope::Json& instance,
                         bool via_router);

    client::Runtime& runtime_;
    const client::RouterAccess& access_;
    const Output& output_;
    const std::string folder_;
    const std::function<void()> on_change_;
    base::Instant began_;  // to wait for the router
    bool was_ready_ = false;
    std::set<std::string> in_placements_;
    std::set<std::string> services_;  // all that it follows
    Services known_;
    std::map<std::string, envelope::Json> answers_;  // from which known_ was made
    bool is_via_router_ = false;
    std::map<std::string, std::uint64_t> revisions_;
    std::set<std::string> asked_;      // whose answer hasn't come yet
    std::map<std::string, Way> ways_;  // by Instance::address
    client::Client router_;
    io::Timer tend_;
};

}  // namespace jetway::ingress
