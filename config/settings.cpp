#include "config/settings.h"

#include <algorithm>
#include <map>
#include <type_traits>

#include "base/ensure.h"
#include "base/ipv4.h"
#include "base/units.h"
#include "config/access.h"
#include "config/deprecated.h"
#include "config/setting_types.h"

namespace jetway::config {
namespace {

using std::chrono::hours;
using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;

constexpr std::uint64_t KiB = 1U << 10U;
constexpr std::uint64_t MiB = 1U << 20U;
constexpr std::uint64_t GiB = 1U << 30U;

// The member of MachineConfig that has the value of a setting.
#define FIELD(path)              \
    [](auto& machine) -> auto& { \
        return machine.path;     \
    }

// Some types change only a part of the present value.
template <typename Type, typename Value>
auto read_value(const Type& type, const Section& section, std::string_view name,
                const Value& present) {
    if constexpr (requires { type.read(section, name, present); }) {
        return type.read(section, name, present);
    } else {
        return type.read(section, name);
    }
}

template <typename Type, typename Field>
Setting setting(std::string path, Type type, Field field, std::string help) {
    const auto text = [type, field](const MachineConfig& machine) {
        return type.text(field(machine));
    };
    const MachineConfig defaults;
    std::string usual = text(defaults);
    return {{std::move(path), type.values(), std::move(usual), std::move(help)},
            [type, field](const Section& section, std::string_view name, MachineConfig& machine) {
                auto& to = field(machine);
                if (auto value = read_value(type, section, name, to)) {
                    to = static_cast<std::decay_t<decltype(to)>>(std::move(*value));
                }
            },
            text,
            [field](const MachineConfig& from, MachineConfig& to) { field(to) = field(from); }};
}

std::vector<Setting> make_settings() {
    constexpr Count many{1, 1'000'000};
    return {
        setting("insecure", Boolean{}, FIELD(insecure),
                "Links without `tls://` or `wss://` have no encryption and no authentication, and "
                "such listeners beyond loopback admit everybody. Without this and without "
                "certificates, routers [share a secret](security.md#the-shared-secret). "
                "`run --insecure` does the same."),
        setting("trusted_networks", Networks{}, FIELD(trusted_networks),
                "DNS, virtual IPs, forwards and `names.proxy` serve only this machine and "
                "[these networks](streams.md#names-in-containers), and need no `insecure`."),
        setting(
            "security.certificates", Text{"the path of a folder"}, FIELD(security.certificates),
            "The folder with `ca.pem`, `MACHINE.pem` and `MACHINE.key`, as `jetway certs` makes "
            "them. A relative path starts at the folder of this file."),
        setting("security.ca", Text{"the path of a file"}, FIELD(security.ca),
                "The file that takes the place of `ca.pem`."),
        setting("security.certificate", Text{"the path of a file"}, FIELD(security.certificate),
                "The file that takes the place of `MACHINE.pem`."),
        setting("security.key", Text{"the path of a file"}, FIELD(security.key),
                "The file that takes the place of `MACHINE.key`."),
        setting("security.network", Choice{"tcp", "tls"}, FIELD(security.network_tls),
                "What an address between machines means when it has no scheme. The default is "
                "`tls` if all machines have certificates, and none is `insecure`."),
        setting("security.issuer", MachineName{}, FIELD(security.issuer),
                "The machine that has `ca.key`. Its router lets machines [join](joining.md), and "
                "renews their certificates."),
        setting("security.lifetime", Time{seconds(3), hours(24 * 3650)}, FIELD(security.lifetime),
                "At the issuer: how long new certificates are valid."),
        setting("security.end_to_end", Boolean{}, FIELD(router.access.protects_all),
                "All messages and streams are [encrypted from end to "
                "end](security.md#access-rules), not only "
                "those of services with a rule."),
        setting("access", AccessType{}, FIELD(router.access.rules),
                "Which machines may call a service, and which may offer it."),
        setting("strict_services", Boolean{}, FIELD(strict_services),
                "A machine can have only the services that this file lists for it."),
        setting("unknown_neighbours", Choice{"allow", "refuse"}, FIELD(refuse_unknown_neighbours),
                "Whether a router may connect that has no link to this one in this file."),
        setting("trusted_users", Users{}, FIELD(trusted_users),
                "Further [accounts of this machine](security.md#other-accounts) that may connect, "
                "offer and publish. A name that this machine lacks is skipped."),
        setting(
            "control_group", Text{"the name of a group"}, FIELD(control_group),
            "Members of this group may change the router. Root and the router's own user always "
            "may."),
        setting("admin.listen", Listeners{"HTTP"}, FIELD(admin.listen),
                "Where the router serves [metrics and the admin API](admin.md) over HTTP. `[]`: "
                "nowhere."),
        setting("admin.remote", Machines{}, FIELD(router.control.remote),
                "Machines whose users may change this router, over links with TLS."),
        setting("tracing.endpoint", CollectorUrl{}, FIELD(router.tracing.endpoint),
                "The OTLP/HTTP collector that gets this machine's [spans](admin.md#tracing). "
                "`none` turns "
                "tracing off for one machine."),
        setting(
            "tracing.sample", Percentage{}, FIELD(router.tracing.sampled_per_million),
            "The share of messages, connections and ingress requests that start a trace, if they "
            "have no `traceparent`."),
        setting("tracing.max_rate", many, FIELD(router.tracing.max_rate),
                "Traces that the router starts in a second, at most."),
        setting("ninep.listen", Listeners{"9P"}, FIELD(ninep),
                "Where the router serves the [`/svc` tree](svc.md), besides its own Unix socket."),
        setting("names.listen", Addresses{.listens = true}, FIELD(names.listen),
                "Where this machine answers [DNS queries](streams.md#dns-names) about services."),
        setting("names.proxy", ProgramAddresses{}, FIELD(names.proxy),
                "Where a [SOCKS5 and HTTP proxy](streams.md#without-root) leads to services."),
        setting("names.domain", Domain{}, FIELD(names.domain),
                "The domain of the services: `db` is `db.mesh.internal`."),
        setting("names.domains", Names{}, FIELD(names.domains),
                "Any member may give a service a [`domain`](streams.md#domains) below these, "
                "even one that hides a host."),
        setting("names.doors", AddressRange{}, FIELD(names.doors),
                "The virtual IPs of services on this machine. It needs root."),
        setting("names.answer", Choice{"doors", "endpoints"}, FIELD(names.endpoints),
                "Whether a name resolves to a virtual IP (`doors`), or to the addresses of the "
                "instances."),
        setting("names.upstream", Addresses{}, FIELD(names.upstream),
                "The DNS servers that answer for all other names."),
        setting("names.ttl", Time{seconds(1), hours(24)}, FIELD(names.ttl),
                "How long a program may cache an answer."),
        setting("ingress.routes", Text{"the path of a file"}, FIELD(ingress.routes),
                "The [routing file](ingress.md#the-routing-file) of the HTTP ingress. A "
                "relative path starts at the folder of this file."),
        setting("ingress.listen", WebAddresses{}, FIELD(ingress.listen),
                "Where `jetway ingress` listens."),
        setting("ingress.certificate", Text{"the path of a file or folder"},
                FIELD(ingress.certificate), "The certificate with its key, for `https://`."),
        setting("ingress.control_plane", WebSocketAddress{}, FIELD(ingress.control_plane),
                "The [control plane](ingress.md#a-control-plane) that sends the routing file."),
        setting("seeds", Seeds{}, FIELD(seeds),
                "Where this machine [finds the others](networks.md#discovery). A host name can "
                "have the "
                "addresses of "
                "several machines."),
        setting(
            "advertise", Advertised{}, FIELD(advertise),
            "With `seeds` or `discovery`: where other machines "
            "[dial this one](networks.md#the-addresses-of-a-machine), such as a forwarded port."),
        setting("proxy", ProxyUrl{}, FIELD(proxy),
                "The [HTTP proxy](networks.md#proxies) for links and seeds. Without it, "
                "`https_proxy` applies."),
        setting("no_proxy", HostPatterns{}, FIELD(no_proxy),
                "Hosts that are dialled without the proxy."),
        setting("discovery.etcd", Urls{}, FIELD(etcd),
                "An etcd cluster where the machines [find each other](networks.md#etcd)."),
        setting("discovery.prefix", Text{"a string"}, FIELD(etcd_prefix),
                "The prefix of Jetway's keys in etcd."),
        setting(
            "neighbours", Count{1, 64}, FIELD(neighbours),
            "With `seeds` or `discovery`: how many other machines this one has a link to, about."),
        setting("direct_links", Boolean{}, FIELD(direct_links),
                "With `seeds` or `discovery`, and certificates: steady traffic to a machine gets a "
                "[direct link](networks.md#direct-links)."),
        setting(
            "bbr", Boolean{}, FIELD(router.bbr),
            "New connections of links ask the kernel for [BBR](networks.md#congestion-control). "
            "With `false`, they use the system's congestion control."),
        setting("relay", Boolean{}, FIELD(router.relays),
                "This machine carries traffic between others. With `false`, it also chooses at "
                "most [two links](networks.md#nat-and-firewalls)."),
        setting("state", Text{"the path of a folder"}, FIELD(state),
                "Where the router keeps its persistent state: "
                "[overrides](services.md#runtime-overrides), "
                "revocations, `mesh.yml`, the members, DNS domains, virtual IPs, and the last good "
                "rules of the `ingress`. By default, that is a folder below `$STATE_DIRECTORY` or "
                "`~/.local/state/jetway`, which belongs to the path of this file and to the "
                "machine. Revocations, `mesh.yml` and the members then stay beside the "
                "certificates, if there are any."),
        setting(
            "containers", Text{"`docker`, or the path of an engine's socket"}, FIELD(containers),
            "The router registers the [containers](containers.md) of this machine that have the "
            "label `jetway.service`."),
        setting("hop_limit", Count{1, 255}, FIELD(router.hop_limit),
                "How many routers an envelope may pass when its sender sets no limit."),
        setting("shutdown_grace", Time{seconds(0), minutes(10)}, FIELD(shutdown_grace),
                "How long a router that is told to stop may take to drain its services and to send "
                "what is queued."),
        setting("check", CheckType{}, FIELD(router.check),
                "How this machine checks its instances with an address. Each service can have a "
                "`check` of its own, which changes only the values that it names."),
        setting(
            "calls.wait", Time{seconds(0), hours(24)}, FIELD(router.wait),
            "How long calls [wait](correctness.md#wait-for-a-service) for a service that has no "
            "instance. A member that has the default takes the issuer's value."),
        setting("outbox.size", Size{1024 * KiB, 1024 * GiB}, FIELD(router.outbox_size),
                "Bytes of [durable messages](durable.md) and dead letters that the router keeps on "
                "its disk."),
        setting("balance.request_timeout", Time{milliseconds(10), hours(1)},
                FIELD(router.request_timeout),
                "How long a request without an answer counts as in flight, for `least-conn`."),
        setting("gossip.interval", Time{milliseconds(10), hours(1)}, FIELD(router.gossip.interval),
                "Time between two heartbeats, which compare what neighbours know."),
        setting(
            "gossip.min_interval", Time{seconds(0), minutes(1)}, FIELD(router.gossip.min_interval),
            "The shortest time between two announcements of changes. At most `gossip.interval`."),
        setting("gossip.request_timeout", Time{milliseconds(1), minutes(1)},
                FIELD(router.gossip.request_timeout),
                "How long an envelope waits for a route. The default "
                "[adapts](networks.md#adaptive-timeouts)."),
        setting("gossip.link_quality", Boolean{}, FIELD(router.gossip.link_quality),
                "A link without a `cost` gets a [penalty](networks.md#link-quality) for delay and "
                "loss."),
        setting("gossip.hello", Time{milliseconds(1), hours(1)}, FIELD(router.terminal.hello),
                "A neighbour to which nothing was sent for this time gets a PING. Less than "
                "`gossip.dead_after`. The default applies only while the link is in use."),
        setting("gossip.dead_after", Time{milliseconds(2), hours(1)},
                FIELD(router.terminal.dead_after),
                "A link on which nothing arrives for this time is down. It is "
                "[suspect](networks.md#failure-detection) long before."),
        setting(
            "streams.patience", Time{milliseconds(100), hours(24)}, FIELD(streams.patience),
            "The timeout of a [byte stream](streams.md) whose path is broken. Then the "
            "connections at both ends break. The default [adapts](networks.md#adaptive-timeouts)."),
        setting("limits.queue", Size{KiB, 64 * GiB}, FIELD(router.terminal.queue),
                "Bytes queued for one connection."),
        setting("limits.max_frame", Size{KiB, GiB}, FIELD(router.terminal.max_frame),
                "The longest frame, and so the largest message."),
        setting("limits.unacknowledged", Size{KiB, 64 * GiB}, FIELD(router.terminal.unacknowledged),
                "Bytes kept for one neighbour until it has acknowledged them."),
        setting("limits.backlog", Size{KiB, GiB}, FIELD(router.terminal.backlog),
                "Bytes that may wait in a program for the handler of one name, before "
                "[backpressure](calls.md#backpressure) begins."),
        setting("limits.topics", Size{64 * KiB, 64 * GiB}, FIELD(router.topic_memory),
                "Bytes of all messages that a router keeps for [topics](topics.md)."),
        setting("limits.held", Size{KiB, 64 * GiB}, FIELD(router.terminal.held),
                "Bytes that wait for destinations on hold, in all."),
        setting(
            "limits.hold_timeout", Time{milliseconds(1), hours(1)},
            FIELD(router.terminal.hold_timeout),
            "An envelope that waits longer for a destination on hold is refused with `timeout`. "
            "The default [adapts](networks.md#adaptive-timeouts)."),
        setting("limits.services", many, FIELD(router.terminal.services),
                "Services that one connection may attach."),
        setting("limits.metered_services", Count{0, 10'000}, FIELD(router.metered_services),
                "Services with [metrics](admin.md#service-metrics) of their own. The others share "
                "one set."),
        setting("limits.machines", many, FIELD(router.gossip.max_machines),
                "Machines that the router keeps routes to."),
        setting("limits.direct_links", Count{1, 4'096}, FIELD(router.direct_links_max),
                "Direct links at once, with the attempts for one."),
        setting("limits.terminals", many, FIELD(router.terminals),
                "Connections at once, and never more than 65535. One user or address gets at "
                "most half of them."),
        setting("limits.streams", many, FIELD(streams.most),
                "Byte streams at once. Half of them are for programs of this machine, and one "
                "user or address gets at most half of those."),
        setting("limits.stream_memory", Size{MiB, 64 * GiB}, FIELD(streams.memory),
                "Bytes of all byte streams that have not arrived or are not read yet."),
        setting("limits.debug_sessions", many, FIELD(debug_sessions),
                "Sessions at debug terminals at once. Then an idle one is closed for a new one."),
        setting("limits.errors", Count{1, 1'000'000'000}, FIELD(router.errors),
                "Error envelopes for one connection in a second."),
        setting("limits.hello_timeout", Time{milliseconds(1), minutes(10)},
                FIELD(router.terminal.hello_timeout),
                "How long a new connection may take to send its HELLO. The default "
                "[adapts](networks.md#adaptive-timeouts)."),
        setting("limits.frame_timeout", Time{milliseconds(1), hours(1)},
                FIELD(router.terminal.frame_timeout),
                "How long a frame may take to arrive after its first byte. The default "
                "[adapts](networks.md#adaptive-timeouts)."),
        setting("limits.handshakes", many, FIELD(handshakes.at_once),
                "Connections at once that have not finished TLS or the upgrade to a WebSocket."),
        setting("limits.handshakes_per_address", many, FIELD(handshakes.per_address),
                "The same for connections from one IP address."),
        setting("limits.handshake_timeout", Time{milliseconds(1), minutes(10)},
                FIELD(handshakes.timeout),
                "How long TLS and the upgrade to a WebSocket may take together. The default "
                "[adapts](networks.md#adaptive-timeouts)."),
    };
}

// `gossip` for `gossip.hello`; empty for `hop_limit`.
std::string_view group_of(std::string_view path) {
    const std::size_t dot = path.find('.');
    return path.substr(0, dot == std::string_view::npos ? 0 : dot);
}

// `hello` for `gossip.hello`, and `hop_limit` for itself.
std::string_view name_in_group(std::string_view path) {
    const std::size_t dot = path.find('.');
    return dot == std::string_view::npos ? path : path.substr(dot + 1);
}

// The names in each group: `hello` in `gossip`. The group "" has the names at the top of the file:
// settings without a group, and the groups.
const std::map<std::string_view, std::vector<std::string_view>>& groups() {
    static const auto all = [] {
        std::map<std::string_view, std::vector<std::string_view>> found;
        for (const Setting& setting : settings()) {
            const std::string_view path = setting.key.name;
            const std::string_view group = group_of(path);
            if (!group.empty() && found[group].empty()) {
                found[""].push_back(group);
            }
            found[group].push_back(name_in_group(path));
        }
        return found;
    }();
    return all;
}

std::vector<std::string_view> paths() {
    std::vector<std::string_view> all;
    for (const Setting& setting : settings()) {
        all.push_back(setting.key.name);
    }
    return all;
}

void read_group(const Section& section, std::string_view group, MachineConfig& machine) {
    for (const Setting& setting : settings()) {
        if (group_of(setting.key.name) == group) {
            setting.read(section, name_in_group(setting.key.name), machine);
            if (section.find(name_in_group(setting.key.name)) != nullptr) {
                machine.written.insert(setting.key.name);
            }
        }
    }
}

// A time that the file gives is fixed, even if it is the default.
void note_fixed_times(const Section& section, MachineConfig& machine) {
    const auto note = [&section](std::string_view path, bool& is_fixed) {
        const YamlNode* group = section.find(group_of(path));
        is_fixed = is_fixed || (group != nullptr && group->find(name_in_group(path)) != nullptr);
    };
    terminal::Options::Fixed& fixed = machine.router.terminal.fixed;
    note("gossip.hello", fixed.hello);
    note("gossip.interval", machine.router.gossip.is_interval_fixed);
    note("gossip.request_timeout", machine.router.gossip.is_request_timeout_fixed);
    note("streams.patience", machine.streams.is_patience_fixed);
    note("limits.hello_timeout", fixed.hello_timeout);
    note("limits.frame_timeout", fixed.frame_timeout);
    note("limits.hold_timeout", fixed.hold_timeout);
    note("limits.handshake_timeout", machine.handshakes.is_timeout_fixed);
}

struct NamedTime {
    std::string_view name;
    base::Duration value;
};

// Checks that one time of a group is shorter than another. Reports the problem where this section
// sets one of the two.
void check_order(const YamlNode* group, const NamedTime& shorter, const NamedTime& longer,
                 bool may_be_equal, Problems& problems) {
    const YamlNode* culprit = group == nullptr ? nullptr : group->find(shorter.name);
    if (culprit == nullptr && group != nullptr) {
        culprit = group->find(longer.name);
    }
    if (culprit != nullptr &&
        (shorter.value > longer.value || (shorter.value == longer.value && !may_be_equal))) {
        problems.add(culprit->place,
                     "expected " + in_quotes(shorter.name) + " (" +
                         base::format_duration(shorter.value) +
                         (may_be_equal ? ") to be no longer than " : ") to be shorter than ") +
                         in_quotes(longer.name) + " (" + base::format_duration(longer.value) + ")");
    }
}

// Checks settings that depend on each other.
void check_together(const Section& section, const MachineConfig& machine) {
    const terminal::Options& terminal = machine.router.terminal;
    const gossip::Options& gossip = machine.router.gossip;
    Problems& problems = section.problems();
    check_order(section.find("gossip"), {"hello", terminal.hello},
                {"dead_after", terminal.dead_after}, false, problems);
    check_order(section.find("gossip"), {"min_interval", gossip.min_interval},
                {"interval", gossip.interval}, true, problems);
    for (const Address& server : machine.names.upstream) {
        const std::vector<Address>& own = machine.names.listen;
        if (section.find("names") != nullptr &&
            std::find(own.begin(), own.end(), server) != own.end()) {
            problems.add(section.find("names")->place,
                         "`upstream` has " + in_quotes(server.text()) +
                             ", where this router listens itself: expected other DNS servers");
        }
    }
    const base::Result<base::Ipv4Range> doors = base::parse_ipv4_range(machine.names.doors);
    const YamlNode* exposing =
        section.find(section.find("names") != nullptr ? "names" : "trusted_networks");
    if (exposing != nullptr && doors && doors->first >> 24U != 127 && !machine.insecure &&
        machine.trusted_networks.empty()) {
        problems.add(exposing->place,
                     "`doors` has addresses that other machines can reach, without encryption: if "
                     "you trust the network, write `insecure: true` into the file. To admit only "
                     "containers, name their bridge in `trusted_networks`");
    }
    if (const YamlNode* node = section.find("ingress")) {
        const IngressConfig& ingress = machine.ingress;
        const bool https = std::any_of(ingress.listen.begin(), ingress.listen.end(),
                                       [](const Address& one) { return one.is_encrypted(); });
        const bool names_source =
            node->find("routes") != nullptr || node->find("control_plane") != nullptr;
        if (ingress.on() ? !ingress.routes.empty() && !ingress.control_plane.empty()
                         : !names_source) {
            problems.add(node->place, "ingress: expected `routes` or `control_plane`");
        } else if (https && ingress.certificate.empty()) {
            problems.add(node->place, "ingress: https:// needs a `certificate`");
        }
    }
    if (machine.refuse_unknown_neighbours && (!machine.seeds.empty() || !machine.etcd.empty())) {
        problems.add(section.node().place,
                     "machines that find each other aren't known before: with `seeds` or "
                     "`discovery`, leave out `unknown_neighbours: refuse`, and use certificates");
    }
    const Security& security = machine.security;
    const bool any = !security.ca.empty() || !security.certificate.empty() || !security.key.empty();
    if (section.find("security") != nullptr && any && !security.complete()) {
        problems.add(section.find("security")->place,
                     "security: expected `ca`, `certificate` and `key` together, or "
                     "`certificates`, the folder that has all three");
    }
}

}  // namespace

const std::vector<Setting>& settings() {
    static const std::vector<Setting> all = make_settings();
    return all;
}

const Setting& find_setting(std::string_view path) {
    const auto found = std::ranges::find_if(
        settings(), [path](const Setting& setting) { return setting.key.name == path; });
    ensure(found != settings().end(), "the setting exists");
    return *found;
}

void check_settings_keys(const Section& section, std::string_view map) {
    std::vector<std::string_view> known = names_of(keys_of(map));
    const std::vector<std::string_view>& top = groups().at("");
    known.insert(known.end(), top.begin(), top.end());
    std::vector<std::string_view> elsewhere = {"machines.NAME.services", "machines.NAME.terminals",
                                               "machines.NAME.listen"};
    const std::vector<std::string_view> all = paths();
    elsewhere.insert(elsewhere.end(), all.begin(), all.end());
    section.check_keys(known, elsewhere);
}

void read_settings(const Section& section, MachineConfig& machine) {
    read_deprecated_settings(section, machine.router.check);  // first, so that `check` wins
    for (const auto& [group, names] : groups()) {
        if (group.empty()) {
            read_group(section, group, machine);
        } else if (const YamlNode* node = section.find(group)) {
            const Section inner(*node, "a map of " + std::string(group) + " settings",
                                section.problems());
            inner.check_keys(with_deprecated_keys(names, group, inner), paths());
            read_group(inner, group, machine);
        }
    }
    if (const YamlNode* admin = section.find("admin"); admin != nullptr && admin->find("listen")) {
        machine.admin.configured = true;
    }
    note_fixed_times(section, machine);
    check_together(section, machine);
    machine.router.insecure = machine.insecure;
    machine.router.terminal.measure =
        std::max(machine.router.gossip.interval, machine.router.terminal.hello);
}

}  // namespace jetway::config
