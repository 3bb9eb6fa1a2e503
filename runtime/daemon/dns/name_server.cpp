#include "runtime/daemon/dns/name_server.h"

#include <algorithm>
#include <filesystem>
#include <set>
#include <utility>

#include "base/address.h"
#include "runtime/daemon/dns/resolv_watcher.h"
#include "runtime/io/files/file.h"
#include "runtime/io/sockets/interface_hosts.h"

namespace jetway::daemon {
namespace {

constexpr std::size_t longest_query = 4'096;
constexpr std::size_t longest_answer = 65'535;
constexpr base::Duration between_checks = std::chrono::minutes(4);

names::Options options_of(const config::NamesConfig& config) {
    names::Options options{.domain = names::lower_case(config.domain),
                           .ttl = static_cast<std::uint32_t>(config.ttl / std::chrono::seconds(1)),
                           .endpoints = config.endpoints};
    if (!config.listen.empty() && !base::is_wildcard_host(config.listen.front().host)) {
        options.server = base::parse_ipv4(config.listen.front().host).value_or(options.server);
    }
    return options;
}

base::Result<std::vector<io::Endpoint>> upstream_servers(const config::NamesConfig& config) {
    std::vector<io::Endpoint> servers;
    for (const config::Address& address : config.upstream) {
        servers.push_back(io::Endpoint::tcp(address.host, address.port));
        if (io::numeric_addresses(servers.back()).empty()) {
            return base::Error{"EINVAL", "can't ask the DNS server " + address.place() +
                                             ": expected an IP address"};
        }
    }
    return servers;
}

bool is_own_dns_listener(const config::NamesConfig& config, const config::Address& server) {
    return std::ranges::any_of(config.listen, [&server](const config::Address& own) {
        return own == server || (own.port == server.port && base::is_wildcard_host(own.host) &&
                                 (base::is_loopback_host(server.host) ||
                                  std::ranges::count(io::interface_hosts(), server.host) > 0));
    });
}

Doors::Files door_files(const config::MachineConfig& machine, const std::string& folder) {
    const StateFolders state = state_folders(machine, folder);
    if (state.wanted().empty()) {
        return {};
    }
    const std::vector<std::string> earlier = state.existing("doors");
    // Doors tries again until a file that is in the folder's way has gone.
    const base::Result<void> writable = check_writable(state.wanted());
    const bool is_blocked = !writable && writable.error().code == "ENOTDIR";
    // Earlier releases started a relative path at / if the deployment was in the working directory.
    return {.current = is_blocked ? state.wanted() + "/doors" : state.path("doors"),
            .legacy = !earlier.empty()                           ? earlier.front()
                      : folder.empty() && !machine.state.empty() ? "/" + machine.state + "/doors"
                                                                 : ""};
}

base::Report listening_for_dns(const std::string& at) {
    return {base::Report::Level::info, "listening", {{"for", "DNS"}, {"at", at}}};
}

}  // namespace

NameServer::NameServer(Carriers& carriers, ByteStreams& streams)
    : carriers_(carriers),
      streams_(streams),
      forwarder_(carriers.loop()),
      lan_(carriers.loop(), forwarder_, config_),
      directory_(carriers, config_, lan_, doors_),
      responder_({}, directory_),
      domains_(carriers, responder_.protected_names()),
      listen_timer_(carriers.loop(), [this] { open_missing(); }),
      check_timer_(carriers.loop(), [this] { check_setup(); }),
      resolv_timer_(carriers.loop(), [this] { follow_resolv_conf(); }),
      resolv_watcher_(std::make_unique<ResolvWatcher>(
          carriers.loop(), [this](const base::Report& report) { carriers_.report(report); })),
      clients_(carriers.loop(), client_limit) {}

NameServer::~NameServer() = default;

base::Result<void> NameServer::update(const config::MachineConfig& machine,
                                      const std::string& folder, ListenPhase phase) {
    const config::NamesConfig& fresh = machine.names;
    const auto servers = upstream_servers(fresh);
    if (!servers) {
        return servers.error();
    }
    std::map<std::string, Sockets> opened;
    for (const config::Address& address : fresh.listen) {
        const std::string at = address.place();
        if (sockets_.contains(at) ||
            std::count(config_.listen.begin(), config_.listen.end(), address) > 0) {
            continue;
        }
        base::Result<Sockets> sockets = open_when_free(phase, [&] { return listen(address); });
        if (!sockets && sockets.error().code == "EADDRINUSE") {
            for (const config::Address& old : config_.listen) {
                if (old.port == address.port && std::ranges::count(fresh.listen, old) == 0) {
                    sockets_.erase(old.place());
                }
            }
            sockets = listen(address);
        }
        if (sockets) {
            opened.emplace(at, std::move(*sockets));
        } else if (!can_listen_later(sockets.error(), phase)) {
            opened.clear();
            open_missing();  // those that have made room
            return sockets.error();
        }
    }

    for (const auto& [at, sockets] : opened) {
        carriers_.report(listening_for_dns(at));
    }
    sockets_.merge(opened);
    std::erase_if(sockets_, [&](const auto& one) {
        return std::none_of(fresh.listen.begin(), fresh.listen.end(),
                            [&](const auto& address) { return address.place() == one.first; });
    });
    forwarder_.set_servers(*servers);
    servers_ = fresh.upstream;
    directory_.configure(machine);
    responder_.set_options(options_of(fresh));
    lan_.configure(machine);
    configure_domains_ = [this, own = machine, state = state_folders(machine, folder)] {
        domains_.configure(own, state);
    };
    configure_domains_();
    clashes_computed_.reset();
    const bool listens = !fresh.listen.empty();
    if (!listens || fresh.endpoints) {
        doors_ = nullptr;
    } else if (!doors_ || config_.doors != fresh.doors || state_ != machine.state) {
        doors_ = nullptr;  // the old ones must be closed first
        doors_ = std::make_unique<Doors>(carriers_, streams_, *base::parse_ipv4_range(fresh.doors),
                                         door_files(machine, folder));
    }
    config_ = fresh;
    state_ = machine.state;
    open_missing();
    if (listens) {
        follow_resolv_conf();
        check_timer_.set(carriers_.loop().now() + MeshDirectory::learning);
    }
    if (listens && fresh.domain.ends_with(".local")) {
        carriers_.report({base::Report::Level::warning,
                          "names in .local",
                          {{"domain", fresh.domain},
                           {"why", "many programs look for such names by multicast DNS only"},
                           {"do", "choose another `names.domain`, such as mesh.internal"}}});
    }
    return {};
}

void NameServer::follow_resolv_conf() {
    if (config_.listen.empty()) {
        return resolv_watcher_->release();
    }
    resolv_timer_.set(carriers_.loop().now() + ResolvWatcher::poll_interval);
    const base::Result<ResolvFile> file = ResolvFile::read();
    if (!file) {
        return;
    }
    // The short name of a protected service is protected in each search domain.
    if (const auto search = names::search_domains({file->current(), {}});
        std::exchange(search_domains_, search) != search) {
        configure_domains_();
        clashes_computed_.reset();
    }
    if (!file->is_taken_over_for(config_)) {
        return;  // the servers stay after --undo, for programs that read resolv.conf only once
    }
    const names::Takeover takeover = file->plan(config_);
    if (const auto servers = takeover.servers(file->upstream_source());
        std::exchange(servers_, servers) != servers) {
        std::vector<io::Endpoint> others;
        for (const config::Address& server : servers) {
            if (!is_own_dns_listener(config_, server)) {
                others.push_back(io::Endpoint::tcp(server.host, server.port));
            }
        }
        forwarder_.set_servers(others);
    }
    if (::access("/etc", W_OK) == 0) {
        resolv_watcher_->on_poll(*file, takeover, !sockets_.empty() && resolv_watcher_->guard());
    }
}

void NameServer::check_setup() {
    if (config_.listen.empty()) {
        return;
    }
    check_timer_.set(carriers_.loop().now() + between_checks);
    check_ = std::make_unique<io::Lookup>(
        carriers_.loop(), io::Endpoint::tcp("ns." + config_.domain, 0),
        [this](const io::Lookup::Found& found) {
            if (!found) {
                carriers_.report(
                    {base::Report::Level::warning,
                     "names don't reach the mesh",
                     {{"why", "the DNS server of this machine does not know ns." + config_.domain},
                      {"do", "run `jetway names` with the deployment file and --apply"}}});
            }
        });
}

void NameServer::open_missing() {
    const base::Instant now = carriers_.loop().now();
    for (const config::Address& address : config_.listen) {
        const std::string at = address.place();
        if (sockets_.contains(at)) {
            continue;
        }
        base::Result<Sockets> sockets = listen(address);
        if (sockets) {
            sockets_.emplace(at, std::move(*sockets));
            carriers_.report(listening_for_dns(at));
            continue;
        }
        listen_timer_.set(now + listen_retry_interval);
        if (const auto report = failures_.note(at, not_listening("DNS", sockets.error()), now)) {
            carriers_.report(*report);
        }
    }
}

base::Result<NameServer::Sockets> NameServer::listen(const config::Address& address) {
    const io::Endpoint at = io::Endpoint::tcp(address.host, address.port);
    auto udp = io::Datagrams::open(
        carriers_.loop(), at,
        [this, place = address.place()](base::ByteView query, const io::Datagrams::Path& from) {
            if (!streams_.guard().admits(
                    {.local = from.local.endpoint().host, .peer = from.remote.endpoint().host})) {
                return;
            }
            ask(query, false, [this, place, from](const base::Bytes& answer) {
                const auto found = sockets_.find(place);
                if (found != sockets_.end() && !answer.empty()) {
                    found->second.udp->send(answer, from);
                }
            });
        });
    if (!udp) {
        return udp.error();
    }
    auto tcp = io::Listener::open(carriers_.loop(), at, [this](std::unique_ptr<io::Stream> client) {
        accept(std::move(client));
    });
    if (!tcp) {
        return tcp.error();
    }
    return Sockets{.udp = std::move(*udp), .tcp = std::move(*tcp)};
}

void NameServer::accept(std::unique_ptr<io::Stream> client) {
    if (!streams_.guard().admits(*client)) {
        return client->reset({"forbidden", {}});
    }
    const std::string owner = router::owner_of(arrival_of(router::Entry::local_listener, *client));
    if (clients_.make_room(owner, carriers_.router(), "dnsClients", "DNS connections")) {
        // A reload may remove the client's network.
        const auto on_query = [this, from = client.get()](base::ByteView query,
                                                          const Reply& reply) {
            streams_.guard().admits(*from) ? ask(query, true, reply) : reply({});
        };
        clients_.add(std::make_unique<DnsConnection>(carriers_.loop(), clients_, std::move(client),
                                                     on_query));
    }
}

void NameServer::ask(base::ByteView message, bool over_tcp, const Reply& reply) {
    const std::optional<names::Query> query = names::read_query(message);
    if (!query || message.size() > longest_query) {
        reply({});
        return;
    }
    domains_.follow_table();
    resolved_upstream_.update(config_, forwarder_, carriers_.loop().now());
    DnsRequest request{*query, {message.begin(), message.end()}, over_tcp};
    if (forwarder_.has_servers() && !forwarder_.is_full() && may_hide_host(query->name)) {
        lan_.ask_upstream(query->name, [this, request, reply] { respond(request, reply); });
    } else {
        respond(std::move(request), reply);
    }
}

void NameServer::respond(DnsRequest request, const Reply& reply) {
    const names::Query query = request.query;
    const std::size_t room = request.over_tcp ? longest_answer : query.longest;
    const bool recursive = forwarder_.has_servers();
    const auto answer = [=](const names::Answer& what) {
        reply(names::write_answer(query, what, room, recursive));
    };
    if (query.problem != names::Code::ok) {
        answer({.code = query.problem});
    } else if (responder_.owns(query.name) && !(recursive && may_hide_host(query.name))) {
        answer(responder_.ask(query));
    } else if (!recursive) {
        answer({.code = names::Code::refused});
    } else if (forwarder_.is_full()) {
        carriers_.router().note_limit(
            "dnsQuestions", "this router",
            "too many DNS questions wait for the servers in `names.upstream`: check that they "
            "answer, and don't ask this router in turn",
            carriers_.loop().now());
        answer({.code = names::Code::failed});
    } else {
        // It may be the domain of a service that this router has not heard of yet.
        const bool may_appear = !directory_.is_complete() && lan_.allows(query.name);
        forwarder_.ask(std::move(request), [=](DnsReply found) {
            if (found.message.empty() || (may_appear && found.code == names::Code::unknown_name)) {
                answer({.code = names::Code::failed});
            } else if (found.message.size() > room) {
                answer({.cut = true});
            } else {
                reply(std::move(found.message));
            }
        });
    }
}

bool NameServer::may_hide_host(const std::string& name) const {
    return lan_.may_have(name) && responder_.owns(name);
}

std::shared_ptr<const void> NameServer::prepare(const std::string& host,
                                                std::function<void()> on_done) {
    domains_.follow_table();
    resolved_upstream_.update(config_, forwarder_, carriers_.loop().now());
    const std::string name = responder_.qualified(host);
    if (!may_hide_host(name) || (forwarder_.has_servers() && forwarder_.is_full())) {
        return nullptr;
    }
    if (forwarder_.has_servers()) {
        const auto waiter = std::make_shared<std::function<void()>>(std::move(on_done));
        lan_.ask_upstream(name, [weak = std::weak_ptr(waiter)] {
            if (const auto done = weak.lock()) {
                (*done)();
            }
        });
        return waiter;
    }
    return lan_.ask_resolver(name, std::move(on_done));
}

base::Result<std::string> NameServer::resolve(const std::string& host) {
    if (const std::string* destination = doors_ ? doors_->destination_at(host) : nullptr) {
        return *destination;
    }
    domains_.follow_table();
    const std::string name = responder_.qualified(host);
    if (may_hide_host(name)) {
        return base::Error{"forbidden",
                           host +
                               " is a host outside the mesh: add it to no_proxy, or to "
                               "names.domains for the service with this domain"};
    }
    if (std::string destination = responder_.destination_at(name); !destination.empty()) {
        return destination;
    }
    if (!directory_.is_complete() && (responder_.owns(name) || lan_.allows(name))) {
        return base::Error{"starting", "the router has just started, and knows no service " + host};
    }
    if (responder_.owns(name)) {
        return base::Error{"no-route", "no service has the name " + host};
    }
    const std::string full_name = name + "." + config_.domain;
    return base::Error{
        "forbidden",
        host + " is outside the mesh: " +
            (responder_.destination_at(full_name).empty()
                 ? "name a service (with SOCKS, use socks5h://), or add the host to no_proxy"
                 : "for the service, write " + full_name)};
}

std::vector<std::string> NameServer::clashes() {
    constexpr std::size_t clashes_max = 20;
    const router::RouteTable& table = carriers_.router().table();
    if (config_.listen.empty() && config_.proxy.empty()) {
        return {};
    }
    if (std::exchange(clashes_computed_, table.computed()) == table.computed()) {
        return clashes_;
    }
    domains_.follow_table();
    std::set<std::string> found;
    const auto check = [&](const std::string& name, const std::string& service) {
        const std::string reached = responder_.service_at(name);
        if (reached != service) {
            found.insert(
                "the DNS name " + name + " doesn't lead to service " + service + ", because " +
                (!reached.empty()                  ? "service " + reached + " has it"
                 : directory_.is_confined(service) ? "it is kept for another service"
                                                   : "it is kept for another, protected service") +
                ": give one of them another name or domain");
        }
    };
    const std::string suffix = "." + names::lower_case(config_.domain);
    table.for_each_service([&](const router::ServiceEntry& service) {
        const std::string& domain = service.policy->domain;
        if (!domain.empty() && lan_.allows(domain)) {
            check(domain, service.name);
        } else if (!domain.empty()) {
            found.insert("the DNS name " + domain + " doesn't lead to service " + service.name +
                         ", because it could hide a host outside the mesh: add it to "
                         "`names.domains`, or choose a domain below `local`, `test` or `example`");
        }
        if (service.streams) {  // no other has an address
            check(names::lower_case(service.name) + suffix, service.name);
        }
    });
    clashes_.assign(found.begin(), found.end());
    clashes_.resize(std::min(clashes_.size(), clashes_max));
    return clashes_;
}

}  // namespace jetway::daemon
