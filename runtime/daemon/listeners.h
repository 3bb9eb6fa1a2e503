// Listeners: opens and closes the listeners of a machine, as its deployment wants them. A change is
// applied as a whole or not at all. Listeners that stay keep their connections.
//
// It keeps trying addresses that it could not open (listen_retry.h), and follows host names to their
// new addresses.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/report.h"
#include "base/result.h"
#include "config/deployment.h"
#include "faces/http/site.h"
#include "runtime/daemon/listen_retry.h"
#include "runtime/io/lookup/lookup.h"
#include "runtime/io/loop/loop.h"
#include "runtime/transport/listener.h"

namespace jetway::daemon {

// The kinds of clients that listeners are for.
enum class Serves { services, neighbours, ninep, debug, admin, forwards, proxy };

// The last file descriptors of the process. Only listeners for neighbours use them.
inline constexpr std::size_t kept_for_neighbours = 8;

struct WantedListener {
    Serves serves;
    transport::Target target;
    std::string terminal{};     // the local terminal's name; empty for the default one
    bool write = false;         // ninep, admin: its clients may change the router
    bool may_fail = false;      // a failure to open it is only reported
    http::Entrance entrance{};  // admin
    std::string service{};      // forwards: where its connections lead
    bool may_be_taken = false;  // admin: another router on this host probably has the port
    config::LocalRules rules{};  // for all but neighbours
    bool is_default = false;     // it is the router's own socket, or beside that

    std::string key() const;  // "neighbours 10.0.0.1:9001"
    // The name of its rules in router::Options::locals.
    std::string rules_key() const;
};

bool is_open_to_everybody(const WantedListener& at);

// The listeners of the deployment, and those that every router has at its Unix socket and beside
// it. If `socket` is empty, only those of the deployment. `admin`: serve HTTP at the default
// address if the deployment has no other.
std::vector<WantedListener> wanted_listeners(const config::MachineConfig& machine,
                                             const std::string& socket, bool admin);

// Null if none has this key.
const WantedListener* find_listener(const std::vector<WantedListener>& all, const std::string& key);

// The keys of the listeners whose links may be without TLS. Nothing if no listener requires TLS:
// then a link also outlives the listener that it came by.
std::optional<std::set<std::string>> plain_link_listeners(const std::vector<WantedListener>& all,
                                                          transport::InnerTls inner_tls);

class Listeners {
public:
    using OnStream = std::function<void(const WantedListener& at, std::unique_ptr<io::Stream>)>;

    // The parts of the daemon that the listeners need. They are borrowed and outlive the listeners.
    struct Context {
        transport::Admission& admission;
        std::function<transport::Security(bool certificate_required)> security;
        std::function<void(const base::Report&)> on_report;
        OnStream on_stream;
    };
    Listeners(io::Loop& loop, Context context)
        : loop_(loop), context_(std::move(context)), refresh_timer_(loop, [this] { refresh(); }) {}

    // Opens the listeners that are new, then closes those that aren't wanted any more. An old one
    // closes first only if a new one needs its port. After an error, the old ones are open again.
    base::Result<void> update(const std::vector<WantedListener>& wanted, ListenPhase phase);
    // The host names that update() would look up. It waits only briefly for them at a reload, so
    // look them up before: io::Lookup keeps a slow answer.
    std::vector<io::Endpoint> new_names(const std::vector<WantedListener>& wanted) const;
    void close_all_but(Serves serves, bool keeps_neighbours = false);

    // Pairs of who connects and where: "neighbours", "10.0.0.1:9001".
    std::vector<std::pair<std::string, std::string>> list() const;

private:
    // One for each address of the host name.
    using Sockets = std::map<std::string, std::unique_ptr<transport::Listener>>;
    struct Open {
        WantedListener wanted;
        Sockets sockets{};
        std::unique_ptr<io::Lookup> lookup{};  // while the host name is looked up again
        base::Instant lookup_at{};
    };
    using Displaced = std::map<std::string, std::vector<io::Endpoint>>;  // by key

    base::Result<void> try_update(const std::vector<WantedListener>& wanted, ListenPhase phase,
                                  Displaced& displaced);
    // Closes the sockets at the port or path of `at` that aren't wanted any more.
    void make_room(const io::Endpoint& at, const std::vector<WantedListener>& wanted,
                   Displaced& displaced);
    base::Result<Sockets> open(const WantedListener& wanted, ListenPhase phase);
    base::Result<std::unique_ptr<transport::Listener>> open_at(const WantedListener& wanted,
                                                               const io::Endpoint& endpoint);
    void refresh();
    void look_up(Open& one);
    void move_to(Open& one, const std::vector<io::Endpoint>& endpoints);
    void report_listening(const Open& one, const transport::Listener& socket) const;
    void warn_of_loopback(const Open& one);
    void warn(const WantedListener& wanted, const base::Report& report);

    io::Loop& loop_;
    Context context_;
    std::map<std::string, Open> open_;  // by key
    base::FailureLog failures_;
    io::Timer refresh_timer_;
};

}  // namespace jetway::daemon
