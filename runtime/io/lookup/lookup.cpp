#include "runtime/io/lookup/lookup.h"

#include <ares.h>
#include <netinet/in.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <iterator>
#include <sstream>
#include <utility>

#include "base/ensure.h"
#include "runtime/io/files/file.h"

namespace jetway::io {
namespace {

// The first try waits 500 ms for each server, and the second one twice that. So a dead server, or
// one that never answers the question for IPv6 addresses, leaves a dialler time to connect. The
// C library keeps the longer times of /etc/resolv.conf.
constexpr int first_timeout_ms = 500;
constexpr int tries_each = 2;
constexpr base::Duration c_ares_head_start = std::chrono::milliseconds(100);
constexpr base::Duration system_poll_interval = std::chrono::milliseconds(10);

base::Error error_of(int status, const std::string& name) {
    const std::string doing = "can't look up " + name + ": ";
    switch (status) {
        case ARES_ENOTFOUND:
        case ARES_ENODATA:
            return {"EAI_NONAME", doing + "neither /etc/hosts nor DNS has an address for it"};
        case ARES_ETIMEOUT:
            return {"EAI_AGAIN", doing + "no DNS server answers"};
        default:
            return {"EAI_AGAIN", doing + ares_strerror(status)};
    }
}

std::vector<SocketAddress> addresses_of(const ares_addrinfo& answer) {
    std::vector<SocketAddress> found;
    for (const ares_addrinfo_node* at = answer.nodes; at != nullptr; at = at->ai_next) {
        SocketAddress& address = found.emplace_back();
        ensure(at->ai_addrlen <= sizeof(address.storage), "c-ares finds only IP addresses");
        std::memcpy(&address.storage, at->ai_addr, at->ai_addrlen);
        address.length = at->ai_addrlen;
    }
    return found;
}

std::vector<SocketAddress> with_port(const std::vector<SocketAddress>& addresses,
                                     std::uint16_t port) {
    std::vector<SocketAddress> distinct;  // /etc/hosts may name an address twice
    for (SocketAddress address : addresses) {
        if (address.family() == AF_INET) {
            reinterpret_cast<sockaddr_in*>(&address.storage)->sin_port = htons(port);
        } else {
            reinterpret_cast<sockaddr_in6*>(&address.storage)->sin6_port = htons(port);
        }
        if (std::ranges::count(distinct, address.endpoint(), &SocketAddress::endpoint) == 0) {
            distinct.push_back(address);
        }
    }
    return distinct;
}

bool has_order_of_c_ares(const std::vector<std::string>& sources) {
    return sources.empty() || (sources.size() >= 2 && sources[0] == "files" && sources[1] == "dns");
}

}  // namespace

std::vector<std::string> host_sources() {
    constexpr std::size_t file_bytes_max = std::size_t{64} << 10U;
    const base::Result<std::string> text = read_regular_file("/etc/nsswitch.conf", file_bytes_max);
    std::vector<std::string> sources;
    std::istringstream lines(text ? *text : "");
    for (std::string line; std::getline(lines, line);) {
        std::ranges::replace(line, ':', ' ');
        std::istringstream words(line.substr(0, line.find('#')));
        if (std::string database; words >> database && database == "hosts") {
            sources.assign(std::istream_iterator<std::string>(words), {});
        }
    }
    return sources;
}

Lookup::Lookup(Loop& loop, const Endpoint& tcp, Done on_done, base::Duration timeout)
    : loop_(loop),
      wanted_(tcp),
      on_done_(std::move(on_done)),
      started_(loop.now()),
      timeout_(timeout),
      system_(tcp.host),
      prefers_system_(!has_order_of_c_ares(host_sources())),
      timer_(loop, [this] { advance(); }),
      dns_(loop, [this] {
          if (found_ && on_done_) {
              timer_.set(base::Instant());
          }
      }) {
    // Some versions of c-ares would ask the DNS servers for an IPv4 address, as if it were a name.
    if (std::vector<SocketAddress> literal = numeric_addresses(tcp); !literal.empty()) {
        found_ = std::move(literal);
        prefers_system_ = false;
        timer_.set(base::Instant());
        return;
    }
    timer_.set(started_ + std::min(c_ares_head_start, timeout / 3));
    std::array<char, 3> hosts_then_dns{"fb"};
    ares_options options{};
    options.timeout = first_timeout_ms;
    options.tries = tries_each;
    options.lookups = hosts_then_dns.data();
    const int status = dns_.open(options, ARES_OPT_TIMEOUTMS | ARES_OPT_TRIES | ARES_OPT_LOOKUPS);
    if (status != ARES_SUCCESS) {
        found_ = error_of(status, tcp.text());
        timer_.set(base::Instant());
        return;
    }
    ares_addrinfo_hints hints{};
    hints.ai_family = AF_UNSPEC;
    hints.ai_socktype = SOCK_STREAM;
    ares_getaddrinfo(dns_.get(), tcp.host.c_str(), nullptr, &hints, &Lookup::answered, this);
    dns_.wake();
}

void Lookup::answered(void* self, int status, int timeouts, ares_addrinfo* answer) {
    auto& lookup = *static_cast<Lookup*>(self);
    if (status == ARES_SUCCESS && answer != nullptr && answer->nodes != nullptr) {
        lookup.found_ = addresses_of(*answer);
        lookup.may_be_partial_ = timeouts > 0;
    } else {
        lookup.found_ =
            error_of(status == ARES_SUCCESS ? ARES_ENODATA : status, lookup.wanted_.text());
    }
    ares_freeaddrinfo(answer);
}

void Lookup::advance() {
    const base::Instant now = loop_.now();
    const std::optional<Found> found = outcome(now);
    if (!found) {
        timer_.set(std::min(now + system_poll_interval, started_ + timeout_));
        return;
    }
    const Done done = std::exchange(on_done_, nullptr);
    done(*found ? Found(with_port(**found, wanted_.port)) : *found);  // may destroy this
}

std::optional<Lookup::Found> Lookup::outcome(base::Instant now) {
    if (found_ && *found_ && !prefers_system_) {
        std::vector<SocketAddress> addresses = **found_;
        const auto recent = may_be_partial_ ? system_.recent_answer() : SystemLookup::Addresses();
        if (recent.empty()) {
            system_.update_recent_answer(addresses);
        }
        addresses.insert(addresses.end(), recent.begin(), recent.end());
        return addresses;
    }
    // RFC 7686 keeps names in .onion from DNS servers, and the C library doesn't know that.
    asks_system_ = asks_system_ || (!wanted_.host.ends_with(".onion") && system_.start());
    const std::optional<Found> of_system = system_.result();
    if (of_system && *of_system) {
        return of_system;
    }
    if (found_ && (of_system || !asks_system_)) {
        const bool is_unknown = !*found_ && of_system && of_system->error().code == "EAI_NONAME";
        return is_unknown ? Found(error_of(ARES_ENOTFOUND, wanted_.text())) : *found_;
    }
    if (now >= started_ + timeout_ / 3) {
        if (SystemLookup::Addresses recent = system_.recent_answer(); !recent.empty()) {
            return recent;
        }
        if (found_ && *found_) {
            return found_;
        }
    }
    if (now >= started_ + timeout_) {
        return found_.value_or(error_of(ARES_ETIMEOUT, wanted_.text()));
    }
    return std::nullopt;
}

base::Result<std::vector<Endpoint>> look_up_now(const Endpoint& at, base::Duration patience) {
    std::vector<Endpoint> endpoints;
    if (at.kind == Endpoint::Kind::unix_socket || !numeric_addresses(at).empty()) {
        endpoints.push_back(at);
        return endpoints;
    }
    Loop loop;
    std::optional<Lookup::Found> found;
    const Lookup lookup(
        loop, at, [&found](Lookup::Found answer) { found = std::move(answer); }, patience);
    while (!found) {
        loop.run_once(system_poll_interval);
    }
    if (!*found) {
        return found->error();
    }
    for (const SocketAddress& address : **found) {
        endpoints.push_back(address.endpoint());
    }
    return endpoints;
}

}  // namespace jetway::io
