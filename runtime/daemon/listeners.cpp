#include "runtime/daemon/listeners.h"

#include <algorithm>
#include <array>
#include <optional>

#include "runtime/io/lookup/lookup.h"
#include "runtime/io/sockets/listener.h"

namespace jetway::daemon {

namespace {

const char* name_of(Serves serves) {
    constexpr std::array<const char*, 7> names = {"services", "neighbours", "9P",   "debug",
                                                  "HTTP",     "programs",   "proxy"};
    return names[static_cast<std::size_t>(serves)];
}

// How long a host name may take. While the router runs, its neighbours must not think it dead.
constexpr auto patience_at_start = std::chrono::seconds(5);
constexpr auto patience_later = std::chrono::milliseconds(300);

constexpr auto lookup_interval = std::chrono::seconds(5);

bool has_host_name(const io::Endpoint& at) {
    return at.kind == io::Endpoint::Kind::tcp && io::numeric_addresses(at).empty();
}

base::Report could_not(const WantedListener& wanted, const base::Error& why) {
    const bool is_routine = wanted.may_be_taken && why.code == "EADDRINUSE";
    return {is_routine ? base::Report::Level::info : base::Report::Level::warning,
            base::event::no_metrics,
            {{"at", wanted.target.text()},
             {"why", why.detail},
             {"do",
              "write `admin: {listen: [HOST:PORT]}` for this machine in the deployment, or `[]` "
              "for none"}}};
}

// Browsers can't use Unix sockets, so any name will do there.
http::Entrance entrance_of(const config::Listener& listener, const std::string& machine) {
    http::Entrance entrance{.names = listener.names, .token = listener.token};
    entrance.any_name = listener.address.is_unix_socket();
    if (!entrance.any_name && !config::is_loopback_host(listener.address.host)) {
        entrance.names.push_back(listener.address.host);
        entrance.names.push_back(machine);
    }
    return entrance;
}

// A listener at :: can share its port with one at 0.0.0.0. On a kernel without IPv6, it listens at
// 0.0.0.0 itself, unless the other listener does.
std::optional<transport::Target> neighbour_listener(const config::Address& address,
                                                    const std::vector<config::Address>& all) {
    transport::Target target(address);
    if (address.host != "::") {
        return target;
    }
    target.is_ipv6_only = std::ranges::any_of(all, [&address](const config::Address& other) {
        return other.host == "0.0.0.0" && other.port == address.port;
    });
    if (io::ipv6_support() != io::Ipv6Support::none) {
        return target;
    }
    target.endpoint.host = "0.0.0.0";
    return target.is_ipv6_only ? std::nullopt : std::optional(target);
}

bool can_keep_sockets(const WantedListener& old, const WantedListener* fresh) {
    return fresh != nullptr && old.target.is_ipv6_only == fresh->target.is_ipv6_only;
}

// /svc is another way to call, so the limits of the router's own socket apply to this machine's
// accounts there, too. They can't give that socket's token.
config::LocalRules rules_of_ninep(const config::Listener& listener, config::LocalRules rules) {
    const config::Address& at = listener.address;
    if (!listener.token.empty() || listener.is_public ||
        (!at.is_unix_socket() && !config::is_loopback_host(at.host))) {
        rules = {};
    } else if (!rules.token.empty() && !rules.users && !rules.groups) {
        rules.users.emplace();
    }
    rules.token = listener.token;
    rules.is_public = listener.is_public;
    return rules;
}

}  // namespace

// A router with a plaintext listener beyond loopback starts only with `insecure`. The exceptions
// are forwards and the proxy, which `trusted_networks` can guard.
bool is_open_to_everybody(const WantedListener& at) {
    const io::Endpoint& endpoint = at.target.endpoint;
    return at.rules.is_public ||
           (at.serves != Serves::forwards && at.serves != Serves::proxy &&
            endpoint.kind == io::Endpoint::Kind::tcp && !at.target.is_encrypted() &&
            !config::is_loopback_host(endpoint.host));
}

std::string WantedListener::rules_key() const {
    return !is_default ? key() : serves == Serves::ninep ? name_of(serves) : "";
}

std::string WantedListener::key() const {
    return std::string(name_of(serves)) + " " + target.endpoint.text();
}

std::vector<WantedListener> wanted_listeners(const config::MachineConfig& machine,
                                             const std::string& socket, bool admin) {
    std::vector<WantedListener> wanted;
    const auto beside = [&](Serves serves, const std::string& path) {
        if (!socket.empty()) {
            wanted.push_back({.serves = serves,
                              .target = io::Endpoint::unix_socket(path),
                              .rules = machine.socket_rules,
                              .is_default = true});
        }
    };
    beside(Serves::services, socket);
    for (const config::LocalTerminalConfig& local : machine.locals) {
        wanted.push_back({.serves = Serves::services,
                          .target = local.address,
                          .terminal = local.name,
                          .rules = local.rules});
        wanted.back().target.origins = local.origins;
        wanted.back().target.needs_no_account =
            !local.rules.token.empty() || is_open_to_everybody(wanted.back());
    }
    for (const config::Address& address : machine.listen) {
        if (const auto target = neighbour_listener(address, machine.listen)) {
            wanted.push_back({.serves = Serves::neighbours, .target = *target});
        }
    }
    for (const config::Forward& forward : machine.forwards) {
        wanted.push_back({.serves = Serves::forwards,
                          .target = forward.listen,
                          .service = forward.to,
                          .rules = machine.socket_rules});
    }
    for (const config::Address& address : machine.names.proxy) {
        wanted.push_back(
            {.serves = Serves::proxy, .target = address, .rules = machine.socket_rules});
    }
    beside(Serves::ninep, config::ninep_socket(socket));
    if (!socket.empty()) {
        wanted.back().rules =
            rules_of_ninep({.address = {.host = "localhost"}}, machine.socket_rules);
    }
    beside(Serves::debug, config::debug_socket(socket));
    for (const config::Listener& ninep : machine.ninep) {
        wanted.push_back({.serves = Serves::ninep,
                          .target = ninep.address,
                          .write = ninep.write,
                          .rules = rules_of_ninep(ninep, machine.socket_rules)});
    }
    for (const config::LocalTerminalConfig& debug : machine.debugs) {
        wanted.push_back({.serves = Serves::debug,
                          .target = debug.address,
                          .terminal = debug.name,
                          .rules = debug.rules});
    }
    // `init --file` and `join --file` set up further routers, with their state beside the file.
    const bool is_further_router = !machine.security.issuer.empty() && machine.state == "state";
    const auto is_on_this_host = [](const config::Address& address) {
        return !address.is_unix_socket() && config::is_loopback_host(address.host);
    };
    const bool has_neighbour_on_this_host =
        std::ranges::any_of(machine.listen, is_on_this_host) ||
        std::ranges::any_of(machine.links, [&](const config::LinkConfig& link) {
            return link.has_address && is_on_this_host(link.address);
        });
    for (const config::Listener& http : machine.admin.listen) {
        if (machine.admin.configured || admin) {
            wanted.push_back({.serves = Serves::admin,
                              .target = http.address,
                              .write = http.write,
                              .may_fail = !machine.admin.configured,
                              .entrance = entrance_of(http, machine.name),
                              .may_be_taken = is_further_router || has_neighbour_on_this_host});
            wanted.back().rules.is_public = http.is_public;
        }
    }
    for (WantedListener& one : wanted) {
        one.target.host_name = has_host_name(one.target.endpoint) ? one.target.endpoint.host : "";
        one.target.max_frame = machine.router.terminal.max_frame;
        one.target.left_free = one.serves == Serves::neighbours ? 0 : kept_for_neighbours;
    }
    return wanted;
}

const WantedListener* find_listener(const std::vector<WantedListener>& all,
                                    const std::string& key) {
    const auto found = std::ranges::find(all, key, &WantedListener::key);
    return found != all.end() ? &*found : nullptr;
}

std::optional<std::set<std::string>> plain_link_listeners(const std::vector<WantedListener>& all,
                                                          transport::InnerTls inner_tls) {
    std::set<std::string> plain;
    bool any_requires_tls = false;
    for (const WantedListener& one : all) {
        if (one.serves != Serves::neighbours) {
            continue;
        }
        if (one.target.is_encrypted() ||
            (one.target.is_websocket() && inner_tls == transport::InnerTls::required)) {
            any_requires_tls = true;
        } else {
            plain.insert(one.key());
        }
    }
    return any_requires_tls ? std::optional(plain) : std::nullopt;
}

base::Result<std::unique_ptr<transport::Listener>> Listeners::open_at(
    const WantedListener& wanted, const io::Endpoint& endpoint) {
    const bool certificate = wanted.serves == Serves::neighbours;
    transport::Target at = wanted.target;
    at.endpoint = endpoint;
    return transport::Listener::open(
        loop_, std::move(at), {context_.admission, context_.on_report},
        [this, certificate] { return context_.security(certificate); },
        [this, key = wanted.key()](std::unique_ptr<io::Stream> stream) {
            context_.on_stream(open_.at(key).wanted, std::move(stream));
        });
}

base::Result<Listeners::Sockets> Listeners::open(const WantedListener& wanted, ListenPhase phase) {
    const auto endpoints = io::look_up_now(
        wanted.target.endpoint, phase == ListenPhase::start ? patience_at_start : patience_later);
    if (!endpoints) {
        return endpoints.error();
    }
    Sockets sockets;
    std::optional<base::Error> elsewhere;
    for (const io::Endpoint& endpoint : *endpoints) {
        const auto try_once = [&] { return open_at(wanted, endpoint); };
        const bool needs_port = !wanted.may_fail && endpoint.kind == io::Endpoint::Kind::tcp;
        auto socket = needs_port ? open_when_free(phase, try_once) : try_once();
        if (socket) {
            sockets.emplace(endpoint.text(), std::move(*socket));
        } else if (is_elsewhere(socket.error())) {
            elsewhere = socket.error();
        } else {
            return socket.error();
        }
    }
    if (sockets.empty()) {
        return *elsewhere;
    }
    return sockets;
}

base::Result<void> Listeners::update(const std::vector<WantedListener>& wanted, ListenPhase phase) {
    Displaced displaced;
    base::Result<void> updated = try_update(wanted, phase, displaced);
    if (!updated) {
        for (const auto& [key, endpoints] : displaced) {
            move_to(open_.at(key), endpoints);
        }
    }
    refresh_timer_.set(loop_.now() + listen_retry_interval);
    return updated;
}

void Listeners::make_room(const io::Endpoint& at, const std::vector<WantedListener>& wanted,
                          Displaced& displaced) {
    for (auto& [key, old] : open_) {
        const io::Endpoint& own = old.wanted.target.endpoint;
        if (own.port == at.port && own.path == at.path &&
            !can_keep_sockets(old.wanted, find_listener(wanted, key))) {
            for (const auto& [address, socket] : old.sockets) {
                displaced[key].push_back(socket->bound().endpoint);
            }
            old.sockets.clear();
        }
    }
}

base::Result<void> Listeners::try_update(const std::vector<WantedListener>& wanted,
                                         ListenPhase phase, Displaced& displaced) {
    std::map<std::string, Open> opened;
    std::map<std::string, WantedListener> kept;  // all that will be open
    std::vector<std::pair<transport::Listener*, transport::Target>> changed;
    for (const WantedListener& one : wanted) {
        const std::string key = one.key();
        if (const auto there = open_.find(key);
            there != open_.end() &&
            can_keep_sockets(there->second.wanted, find_listener(wanted, key))) {
            for (const auto& [address, socket] : there->second.sockets) {
                changed.emplace_back(socket.get(), one.target);
            }
        } else if (opened.count(key) == 0) {
            base::Result<Sockets> sockets = open(one, phase);
            if (!sockets && sockets.error().code == "EADDRINUSE" && phase != ListenPhase::start) {
                make_room(one.target.endpoint, wanted, displaced);
                sockets = open(one, phase);
            }
            if (!sockets && one.may_fail) {
                context_.on_report(could_not(one, sockets.error()));
            } else if (!sockets && can_listen_later(sockets.error(), phase)) {
                warn(one, not_listening(name_of(one.serves), sockets.error()));
            } else if (!sockets) {
                return sockets.error();
            }
            opened.emplace(key, Open{one, sockets ? std::move(*sockets) : Sockets()});
        }
        kept.insert_or_assign(key, one);
    }
    for (const auto& [listener, target] : changed) {
        if (const base::Result<void> set = listener->set_target(target); !set) {
            return set.error();
        }
    }
    for (auto& [key, one] : opened) {
        for (const auto& [address, socket] : one.sockets) {
            report_listening(one, *socket);
        }
        warn_of_loopback(one);
        open_.insert_or_assign(key, std::move(one));
    }
    std::erase_if(open_, [&kept](const auto& entry) { return kept.count(entry.first) == 0; });
    for (auto& [key, one] : kept) {
        open_.at(key).wanted = std::move(one);
    }
    return {};
}

std::vector<io::Endpoint> Listeners::new_names(const std::vector<WantedListener>& wanted) const {
    std::vector<io::Endpoint> names;
    for (const WantedListener& one : wanted) {
        if (has_host_name(one.target.endpoint) && !open_.contains(one.key())) {
            names.push_back(one.target.endpoint);
        }
    }
    return names;
}

void Listeners::refresh() {
    for (auto& [key, one] : open_) {
        const io::Endpoint& at = one.wanted.target.endpoint;
        if (!one.sockets.empty() && (!has_host_name(at) || config::is_loopback_host(at.host))) {
            continue;
        }
        refresh_timer_.set(loop_.now() + listen_retry_interval);
        if (!has_host_name(at)) {
            move_to(one, {at});
        } else if (!one.lookup && (one.sockets.empty() || loop_.now() >= one.lookup_at)) {
            look_up(one);
        }
    }
}

void Listeners::look_up(Open& one) {
    one.lookup_at = loop_.now() + lookup_interval;
    one.lookup = std::make_unique<io::Lookup>(
        loop_, one.wanted.target.endpoint, [this, &one](const io::Lookup::Found& found) {
            one.lookup = nullptr;
            if (found) {
                std::vector<io::Endpoint> endpoints;
                for (const io::SocketAddress& address : *found) {
                    endpoints.push_back(address.endpoint());
                }
                move_to(one, endpoints);
                warn_of_loopback(one);
            } else if (one.sockets.empty()) {
                warn(one.wanted, not_listening(name_of(one.wanted.serves), found.error()));
            }
        });
}

// The old addresses stay open until one of the new ones works.
void Listeners::move_to(Open& one, const std::vector<io::Endpoint>& endpoints) {
    Sockets sockets;
    std::optional<base::Error> failure;
    for (const io::Endpoint& endpoint : endpoints) {
        sockets.insert(one.sockets.extract(endpoint.text()));
        if (sockets.contains(endpoint.text())) {
            continue;
        }
        if (auto socket = open_at(one.wanted, endpoint)) {
            report_listening(one, **socket);
            sockets.emplace(endpoint.text(), std::move(*socket));
        } else if (!failure || is_elsewhere(*failure)) {
            failure = socket.error();
        }
    }
    if (failure && !one.wanted.may_fail && (sockets.empty() || !is_elsewhere(*failure))) {
        warn(one.wanted, not_listening(name_of(one.wanted.serves), *failure));
    }
    if (!sockets.empty()) {
        one.sockets = std::move(sockets);
    }
}

void Listeners::report_listening(const Open& one, const transport::Listener& socket) const {
    context_.on_report({base::Report::Level::info,
                        "listening",
                        {{"for", name_of(one.wanted.serves)}, {"at", socket.bound().text()}}});
}

// Debian's installer writes `127.0.1.1 HOSTNAME` into /etc/hosts.
void Listeners::warn_of_loopback(const Open& one) {
    const std::string& host = one.wanted.target.endpoint.host;
    const auto on_loopback = [](const Sockets::value_type& socket) {
        return config::is_loopback_host(socket.second->bound().endpoint.host);
    };
    if (config::is_loopback_host(host) || host.ends_with(".localhost") || one.sockets.empty() ||
        !std::all_of(one.sockets.begin(), one.sockets.end(), on_loopback)) {
        return;
    }
    const std::string& address = one.sockets.begin()->second->bound().endpoint.host;
    warn(one.wanted,
         {base::Report::Level::warning,
          base::event::listening_only_on_loopback,
          {{"for", name_of(one.wanted.serves)},
           {"why", "`" + host + "` is " + address + " here, so no other machine can connect"},
           {"do", "correct /etc/hosts, or write an IP address such as 0.0.0.0 into `listen`"}}});
}

void Listeners::warn(const WantedListener& wanted, const base::Report& report) {
    if (const auto due = failures_.note(wanted.key() + report.event, report, loop_.now())) {
        context_.on_report(*due);
    }
}

void Listeners::close_all_but(Serves serves, bool keeps_neighbours) {
    std::erase_if(open_, [&](const auto& entry) {
        const Serves own = entry.second.wanted.serves;
        return own != serves && !(keeps_neighbours && own == Serves::neighbours);
    });
}

std::vector<std::pair<std::string, std::string>> Listeners::list() const {
    std::vector<std::pair<std::string, std::string>> all;
    for (const auto& [key, one] : open_) {
        for (const auto& [address, socket] : one.sockets) {
            all.emplace_back(name_of(one.wanted.serves), socket->bound().text());
        }
    }
    return all;
}

}  // namespace jetway::daemon
