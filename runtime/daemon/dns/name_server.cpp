#include "runtime/daemon/dns/name_server.h"

#include <algorithm>
#include <filesystem>
#include <set>
#include <utility>

#include "base/address.h"
#include "router/control/service_requests.h"
#include "router/table/queueing.h"
#include "runtime/daemon/dns/resolv_watcher.h"
#include "runtime/io/files/file.h"
#include "runtime/io/sockets/interface_hosts.h"

namespace jetway::daemon {
namespace {

constexpr std::size_t longest_query = 4'096;
constexpr std::size_t longest_answer = 65'535;
// After this time the router has heard of everything that can be reached.
constexpr base::Duration learning = std::chrono::seconds(10);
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

names::LanNames::Settings lan_settings_of(const config::MachineConfig& machine) {
    names::LanNames::Settings settings{.mesh_domain = names::lower_case(machine.names.domain)};
    for (const std::string& parent : machine.names.domains) {
        settings.parents.push_back(names::lower_case(parent));
    }
    if (machine.listed_domains != nullptr) {
        for (const auto& [domain, service] : *machine.listed_domains) {
            settings.listed.insert(domain);
        }
    }
    return settings;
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
      started_(carriers.loop().now()),
      forwarder_(carriers.loop()),
      responder_({}, *this),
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
    discovers_ = !machine.seeds.empty() || !machine.etcd.empty() || !machine.containers.empty() ||
                 (machine.links.empty() && !machine.listen.empty());
    responder_.set_options(options_of(fresh));
    lan_.configure(lan_settings_of(machine));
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
        check_timer_.set(carriers_.loop().now() + learning);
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
        ask_upstream_about(query->name, [this, request, reply] { respond(request, reply); });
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
        const bool may_appear = !is_complete() && may_be_ours(query.name);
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
    return lan_.use_of(name) == names::LanNames::Use::if_free && responder_.owns(name) &&
           names::is_valid_name(name) && !lan_.is_free(name, carriers_.loop().now());
}

// It always asks for an IPv4 address, since some servers deny a name that only lacks another type.
void NameServer::ask_upstream_about(const std::string& name, std::function<void()> on_done) {
    const base::Bytes message = names::address_query(name);
    forwarder_.ask({.query = *names::read_query(message),
                    .message = message,
                    .timeout = names::LanNames::answer_timeout},
                   [this, name, done = std::move(on_done)](const DnsReply& found) {
                       lan_.on_answer(name, found.code, carriers_.loop().now());
                       done();
                   });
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
        ask_upstream_about(name, [weak = std::weak_ptr(waiter)] {
            if (const auto done = weak.lock()) {
                (*done)();
            }
        });
        return waiter;
    }
    // The machine's resolver may get its answer from this router, or from another one here.
    const auto is_of_mesh = [this](const io::SocketAddress& address) {
        const std::string found = address.endpoint().host;
        const std::optional<std::uint32_t> ipv4 = io::Steering::ipv4_of(found);
        const std::optional<io::Ipv6> ipv6 = io::parse_ipv6(found);
        return (config_.endpoints && !config_.listen.empty()) ||
               (ipv4 && base::parse_ipv4_range(config_.doors)->has(*ipv4) &&
                (!ipv6 || ipv6 == io::Steering::ipv6_of(*ipv4)));
    };
    return std::make_shared<io::Lookup>(
        carriers_.loop(), io::Endpoint::tcp(name, 0),
        [this, name, is_of_mesh, done = std::move(on_done)](const io::Lookup::Found& found) {
            const bool has_failed = !found && found.error().code != "EAI_NONAME";
            const bool is_taken = found && std::ranges::none_of(*found, is_of_mesh);
            lan_.on_answer(name,
                           has_failed ? names::Code::failed
                           : is_taken ? names::Code::ok
                                      : names::Code::unknown_name,
                           carriers_.loop().now());
            done();
        },
        names::LanNames::answer_timeout);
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
    if (!is_complete() && (responder_.owns(name) || may_be_ours(name))) {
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

bool NameServer::is_complete() const {
    router::Router& router = carriers_.router();
    const auto& links = router.options().links;
    const auto has_announced = [&](const router::ConfiguredLink& link) {
        const router::MachineEntry* peer = router.table().machine(link.peer);
        return peer != nullptr && peer->reachable();
    };
    return carriers_.loop().now() >= started_ + learning ||
           (!discovers_ && std::all_of(links.begin(), links.end(), has_announced));
}

bool NameServer::may_be_ours(std::string_view domain) const {
    return lan_.use_of(domain) != names::LanNames::Use::never;
}

std::vector<std::string> NameServer::claimants_of(std::string_view domain) const {
    return may_be_ours(domain) ? carriers_.router().table().claimants_of(domain)
                               : std::vector<std::string>();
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
            found.insert("the DNS name " + name + " doesn't lead to service " + service +
                         ", because " +
                         (!reached.empty()       ? "service " + reached + " has it"
                          : is_confined(service) ? "it is kept for another service"
                                                 : "it is kept for another, protected service") +
                         ": give one of them another name or domain");
        }
    };
    const std::string suffix = "." + names::lower_case(config_.domain);
    table.for_each_service([&](const router::ServiceEntry& service) {
        const std::string& domain = service.policy->domain;
        if (!domain.empty() && may_be_ours(domain)) {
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

std::optional<std::vector<names::Instance>> NameServer::find(std::string_view name) const {
    const router::RouteTable& table = carriers_.router().table();
    const router::ServiceEntry* service = table.service(name);
    std::vector<names::Instance> instances;
    const bool is_queued =
        router::queueing_of(service, carriers_.router().availability().pool_policy(name)) !=
        router::Queueing::none;
    if (is_queued &&
        (service == nullptr || !service->has_sound)) {  // the connection waits at this router
        instances.push_back({.machine = table.self().name, .healthy = true, .port = 80});
    }
    if (service == nullptr) {
        return is_queued ? std::optional(instances) : std::nullopt;
    }
    for (const router::Offer& offer : service->offers) {
        if (offer.takes != router::Takes::streams || !offer.reach) {
            continue;
        }
        const router::MachineEntry& machine = table.machine_at(offer.machine);
        const envelope::InstanceAddress& address = offer.reach->address;
        const bool others_reach_it = !is_queued && !base::is_loopback_host(address.host) &&
                                     !base::is_wildcard_host(address.host);
        instances.push_back(
            {.machine = machine.name,
             .healthy = offer.up() && machine.takes_streams() && !service->avoids(machine) &&
                        (!offer.is_withdrawn || !config_.endpoints),
             .weight = offer.weight,
             .port = address.port,
             .ipv4 =
                 others_reach_it ? base::parse_ipv4(address.host) : std::optional<std::uint32_t>(),
             .ipv6 = others_reach_it ? io::parse_ipv6(address.host) : std::nullopt,
             .is_standby = offer.health == envelope::Health::standby && machine.reachable()});
    }
    return instances;
}

bool NameServer::is_confined(std::string_view name) const {
    const router::RouteTable& table = carriers_.router().table();
    const router::ServiceEntry* service = table.service(name);
    return service != nullptr && service->has_confined &&
           std::ranges::all_of(service->offers, [&table](const router::Offer& offer) {
               return table.machine_at(offer.machine).is_confined;
           });
}

bool NameServer::has_heard_of(const envelope::Address& instance) const {
    const router::Availability& mesh = carriers_.router().availability();
    return mesh.has_heard_of(instance.service) &&
           (mesh.is_reachable(instance.machine) ||
            mesh.has_heard_of(envelope::make_address("router", instance.machine)));
}

const names::ServiceIndex& NameServer::index() {
    const router::RouteTable& table = carriers_.router().table();
    const auto pools = router::unlisted_pools(table, carriers_.router().availability().machines());
    const std::pair version(table.computed(), table.service_count() + pools.size());
    if (std::exchange(index_version_, version) != version) {
        index_ = {};
        table.for_each_service([this](const router::ServiceEntry& one) { index_.add(one.name); });
        for (const std::string& name : pools) {
            index_.add(name);
        }
    }
    return index_;
}

std::optional<names::Ipv6> NameServer::ipv6_door(const std::string& destination) {
    return doors_ ? doors_->ipv6_address_of(destination) : std::nullopt;
}

std::optional<std::uint32_t> NameServer::door(const std::string& destination) {
    return doors_ ? doors_->address_of(destination) : std::nullopt;
}

}  // namespace jetway::daemon
