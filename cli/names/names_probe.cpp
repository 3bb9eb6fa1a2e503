#include "cli/names/names_probe.h"

#include <functional>
#include <optional>

#include "runtime/client/runtime.h"
#include "runtime/daemon/dns/dns_exchange.h"
#include "runtime/daemon/dns/resolv_file.h"
#include "runtime/daemon/dns/resolved_upstream.h"
#include "runtime/io/lookup/lookup.h"
#include "runtime/io/sockets/dialler.h"

namespace jetway::cli {

namespace {

// A router that has just been reloaded, or a DNS server that has just started, needs a moment.
constexpr base::Duration names_probe_timeout = std::chrono::seconds(5);

bool retry_until(const std::function<bool()>& succeeds) {
    constexpr base::Duration retry_interval = std::chrono::milliseconds(100);
    client::Runtime runtime;
    for (const base::Instant until = runtime.now() + names_probe_timeout; runtime.now() < until;) {
        if (succeeds()) {
            return true;
        }
        runtime.wait_until([] { return false; }, runtime.now() + retry_interval);
    }
    return false;
}

RouterDns ask_router_dns(const config::NamesConfig& config) {
    constexpr std::uint8_t recursion_available = 0x80;  // in the fourth byte
    constexpr std::uint8_t authoritative = 0x04;        // in the third
    const base::Bytes message = names::address_query("ns." + config.domain);
    const std::optional<names::Query> query = names::read_query(message);
    if (!query) {
        return RouterDns::silent;
    }
    const base::Address router = daemon::local_dns_address(config);
    client::Runtime runtime;
    std::optional<daemon::DnsReply> reply;
    const daemon::DnsExchange exchange(runtime.loop(), io::Endpoint::tcp(router.host, router.port),
                                       {.query = *query, .message = message},
                                       [&reply](daemon::DnsReply got) { reply = std::move(got); });
    runtime.wait_until([&reply] { return reply.has_value(); }, runtime.now() + names_probe_timeout);
    if (!reply || reply->code != names::Code::ok || reply->message.size() < message.size() ||
        (reply->message[2] & authoritative) == 0) {
        return RouterDns::silent;
    }
    return (reply->message[3] & recursion_available) != 0 ? RouterDns::forwards
                                                          : RouterDns::answers;
}

// Asks for all names of `sample` at once. The servers take turns, as with the C library.
DnsSample resample(const std::string& resolv_conf, const DnsSample& sample,
                   base::Duration timeout) {
    constexpr std::size_t servers_max = 3;
    std::vector<io::Endpoint> servers;
    for (const base::Address& server : names::Takeover().servers(resolv_conf)) {
        if (servers.size() < servers_max) {
            servers.push_back(io::Endpoint::tcp(server.host, server.port));
        }
    }
    client::Runtime runtime;
    DnsSample answers;
    std::size_t pending = 0;
    daemon::DnsForwarder forwarder(runtime.loop());
    forwarder.set_servers(servers);
    for (const auto& entry : sample) {
        names::Code& code = answers[entry.first] = names::Code::failed;
        const base::Bytes message = names::address_query(entry.first);
        if (const std::optional<names::Query> query = names::read_query(message)) {
            ++pending;
            forwarder.ask({.query = *query, .message = message, .over_tcp = true},
                          [&code, &pending](const daemon::DnsReply& reply) {
                              code = reply.code;
                              --pending;
                          });
        }
    }
    runtime.wait_until([&pending] { return pending == 0; }, runtime.now() + timeout);
    return answers;
}

}  // namespace

DnsSample sample_other_names(const std::string& resolv_conf, const config::MachineConfig& machine) {
    constexpr std::size_t sample_max = 16;
    constexpr base::Duration timeout = std::chrono::milliseconds(2'500);  // for three servers
    const std::string public_name = "example.com";
    std::vector<std::string> hosts = names::search_domains({resolv_conf, {}});
    for (const base::Address& seed : machine.seeds) {
        hosts.push_back(seed.host);
    }
    DnsSample sample{{public_name, names::Code::failed}};
    for (const std::string& host : hosts) {
        const std::string name = host.substr(0, host.find_last_not_of('.') + 1);
        if (sample.size() < sample_max && !name.empty() && names::is_valid_name(name) &&
            io::numeric_addresses(io::Endpoint::tcp(name, 0)).empty()) {
            sample.emplace(name, names::Code::failed);
        }
    }
    sample.erase(machine.names.domain);
    sample = resample(resolv_conf, sample, timeout);
    // Without the Internet, NXDOMAIN for the public name still shows that a server works.
    std::erase_if(sample, [&public_name](const auto& entry) {
        return entry.first == public_name ? names::is_server_failure(entry.second)
                                          : entry.second != names::Code::ok;
    });
    return sample;
}

std::string find_lost_name(const DnsSample& before) {
    DnsSample lost = before;
    retry_until([&lost] {
        const base::Result<daemon::ResolvFile> file = daemon::ResolvFile::read();
        const DnsSample after = resample(file ? file->current() : "", lost, names_probe_timeout);
        std::erase_if(lost, [&after](const auto& entry) {
            return after.at(entry.first) == entry.second ||
                   after.at(entry.first) == names::Code::ok;
        });
        return lost.empty();
    });
    return lost.empty() ? "" : lost.begin()->first;
}

RouterDns probe_router_dns(const config::NamesConfig& names, RouterDns wanted) {
    RouterDns found = RouterDns::silent;
    retry_until([&] {
        found = ask_router_dns(names);
        return found >= wanted;
    });
    return found;
}

bool is_router_listening(const std::string& host) {
    client::Runtime runtime;
    std::optional<bool> is_accepted;
    const io::Dialler dialler(runtime.loop(), io::Endpoint::tcp(host, 53), std::chrono::seconds(1),
                              [&](const auto& stream) { is_accepted = stream.has_value(); });
    runtime.wait_until([&] { return is_accepted.has_value(); }, base::never);
    return is_accepted.value_or(false);
}

bool mesh_names_resolve(const config::NamesConfig& names) {
    return retry_until([&names] {
        return io::look_up_now(io::Endpoint::tcp("ns." + names.domain, 0), names_probe_timeout)
            .has_value();
    });
}

}  // namespace jetway::cli
