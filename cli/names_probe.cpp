#include "cli/names_probe.h"

#include <functional>
#include <optional>
#include <sstream>

#include "runtime/client/runtime.h"
#include "runtime/daemon/dns/dns_exchange.h"
#include "runtime/daemon/dns/resolved_upstream.h"
#include "runtime/io/lookup.h"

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

// A query for the A record, with recursion desired (RFC 1035, section 4.1).
base::Bytes address_query(const std::string& name) {
    base::Bytes message{0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0};
    std::istringstream labels(name);
    for (std::string label; std::getline(labels, label, '.');) {
        message.push_back(static_cast<std::uint8_t>(label.size()));
        base::append(message, base::as_bytes(label));
    }
    base::append(message, base::Bytes{0, 0, 1, 0, 1});
    return message;
}

RouterDns ask_router_dns(const config::NamesConfig& config) {
    constexpr std::uint8_t recursion_available = 0x80;  // in the fourth byte
    const base::Bytes message = address_query("ns." + config.domain);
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
    if (!reply || reply->code != names::Code::ok || reply->message.size() < message.size()) {
        return RouterDns::silent;
    }
    return (reply->message[3] & recursion_available) != 0 ? RouterDns::forwards
                                                          : RouterDns::answers;
}

}  // namespace

RouterDns probe_router_dns(const config::NamesConfig& names, RouterDns wanted) {
    RouterDns found = RouterDns::silent;
    retry_until([&] {
        found = ask_router_dns(names);
        return found >= wanted;
    });
    return found;
}

bool mesh_names_resolve(const config::NamesConfig& names) {
    return retry_until([&names] {
        return io::look_up_now(io::Endpoint::tcp("ns." + names.domain, 0), names_probe_timeout)
            .has_value();
    });
}

}  // namespace jetway::cli
