#include "runtime/ingress/endpoint_resolver.h"

#include <netdb.h>

#include <algorithm>
#include <cstring>

#include "runtime/io/tls/tls_stream.h"

namespace jetway::ingress {

namespace {

constexpr base::Duration resolve_interval_min = std::chrono::seconds(2);
constexpr base::Duration resolve_interval_each = std::chrono::milliseconds(20);
constexpr base::Duration first_resolve_timeout = std::chrono::seconds(3);
constexpr base::Duration probe_timeout = std::chrono::seconds(1);
constexpr std::size_t lookups_max = 32;

base::Result<std::vector<io::Endpoint>> ask_c_library(const std::string& host, std::uint16_t port) {
    addrinfo hints{};
    hints.ai_socktype = SOCK_STREAM;
    hints.ai_flags = AI_NUMERICSERV;
    addrinfo* list = nullptr;
    if (const int status = ::getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &list);
        status != 0) {
        return base::Error{"EAI_NONAME", std::string("no address: ") + ::gai_strerror(status)};
    }
    std::vector<io::Endpoint> found;
    for (const addrinfo* one = list; one != nullptr; one = one->ai_next) {
        io::SocketAddress address;
        address.length = std::min(address.length, one->ai_addrlen);
        std::memcpy(&address.storage, one->ai_addr, address.length);
        if (std::ranges::count(found, address.endpoint()) == 0) {
            found.push_back(address.endpoint());
        }
    }
    ::freeaddrinfo(list);
    return found;
}

std::map<std::string, envelope::InstanceAddress> endpoints_to_resolve(const Routing& routing) {
    std::map<std::string, envelope::InstanceAddress> all;
    for (const auto& [name, placement] : routing.placements) {
        for (const envelope::InstanceAddress& endpoint : placement.endpoints) {
            if (!has_ip_address(endpoint) ||
                endpoint.scheme == envelope::InstanceAddress::Scheme::https) {
                all.emplace(endpoint.text(), endpoint);
            }
        }
    }
    return all;
}

}  // namespace

EndpointResolver::EndpointResolver(io::Loop& loop, const Output& output,
                                   std::function<void()> on_change)
    : loop_(loop),
      output_(output),
      on_change_(std::move(on_change)),
      timer_(loop, [this] { tend(); }) {}

void EndpointResolver::follow(const Routing& routing) {
    for (const auto& [text, endpoint] : endpoints_to_resolve(routing)) {
        if (followed_.try_emplace(text, Followed{.endpoint = endpoint}).second) {
            ready_at_ = loop_.now() + first_resolve_timeout;
            was_ready_ = false;
            timer_.set(loop_.now());
        }
    }
}

void EndpointResolver::keep_only(const Routing& routing) {
    const auto wanted = endpoints_to_resolve(routing);
    const auto is_gone = [&wanted](const auto& one) { return !wanted.contains(one.first); };
    std::erase_if(followed_, is_gone);
    std::erase_if(resolved_, is_gone);
}

bool EndpointResolver::is_ready() const {
    return loop_.now() >= ready_at_ ||
           std::ranges::all_of(followed_, [](const auto& one) { return one.second.is_tried; });
}

void EndpointResolver::tend() {
    auto busy = static_cast<std::size_t>(std::ranges::count_if(
        followed_, [](const auto& one) { return one.second.due == base::never; }));
    std::multimap<base::Instant, Followed*> by_time;
    for (auto& [text, one] : followed_) {
        by_time.emplace(one.due, &one);
    }
    base::Instant next = is_ready() ? base::never : ready_at_;
    for (const auto& [due, one] : by_time) {
        if (due > loop_.now()) {
            next = std::min(next, due);
        } else if (busy++ < lookups_max) {
            one->due = base::never;
            has_ip_address(one->endpoint) ? read_certificate(*one) : look_up(*one);
        }
    }
    timer_.set(next);
    if (is_ready() && (std::exchange(has_news_, false) || !was_ready_)) {
        was_ready_ = true;
        on_change_();
    }
}

void EndpointResolver::look_up(Followed& one) {
    one.lookup = std::make_unique<io::Background<std::vector<io::Endpoint>>>(
        loop_,
        [host = one.endpoint.host, port = one.endpoint.port] { return ask_c_library(host, port); },
        [this, &one](base::Result<std::vector<io::Endpoint>> found) {
            if (!found) {
                return finish(one, found.error());
            }
            one.found = std::move(*found);
            const std::string& present = resolved_[one.endpoint.text()].address;
            std::stable_partition(
                one.found.begin(), one.found.end(),
                [&present](const io::Endpoint& address) { return address.text() == present; });
            try_address(one, one.found.size() == 1 ? 1 : 0);
        });
}

// If none of them takes a connection, the first one is as good as any.
void EndpointResolver::try_address(Followed& one, std::size_t index) {
    if (index == one.found.size()) {
        return finish(one, Resolved{.address = one.found.front().text()});
    }
    one.dialler = std::make_unique<io::Dialler>(
        loop_, one.found[index], probe_timeout, [this, &one, index](const auto& stream) {
            stream ? finish(one, Resolved{.address = one.found[index].text()})
                   : try_address(one, index + 1);
        });
}

void EndpointResolver::read_certificate(Followed& one) {
    if (system_trust_ == nullptr) {
        system_trust_ = io::TlsContext::trusting_system_folder();
    }
    const auto on_handshake = [this, &one](const base::Result<void>& done) {
        if (!done) {
            return finish(one, done.error());
        }
        const io::Certificate& shown = *one.handshake->peer_certificate();
        const std::string& name = shown.names.empty() ? shown.common_name : shown.names.front();
        if (name.empty() || name.find('\0') != std::string::npos) {
            return finish(one, base::Error{"certificate",
                                           "HAProxy can't check a certificate that has only an IP "
                                           "address: give it a common name, too"});
        }
        finish(one, Resolved{.certified_name = name});
    };
    const io::Endpoint server = io::Endpoint::tcp(one.endpoint.host, one.endpoint.port);
    one.dialler = std::make_unique<io::Dialler>(
        loop_, server, probe_timeout,
        [this, &one, on_handshake](base::Result<std::unique_ptr<io::Stream>> stream) {
            if (!stream) {
                return finish(one, stream.error());
            }
            one.handshake_deadline = std::make_unique<io::Timer>(loop_, [this, &one] {
                finish(one, base::Error{"ETIMEDOUT", "no TLS handshake in time"});
            });
            one.handshake_deadline->set(loop_.now() + first_resolve_timeout);
            one.handshake = std::make_unique<io::TlsStream>(
                loop_, std::move(*stream), system_trust_,
                io::TlsStream::Options{.expected = one.endpoint.host,
                                       .expected_may_be_address = true},
                on_handshake);
        });
}

void EndpointResolver::finish(Followed& one, const base::Result<Resolved>& result) {
    const std::string text = one.endpoint.text();
    const std::string complaint = result ? std::string() : result.error().detail;
    if (std::exchange(one.complaint, complaint) != complaint && !result) {
        output_.complain("endpoint " + text + ": " + complaint);
    }
    if (result && std::exchange(resolved_[text], *result) != *result) {
        has_news_ = true;
    }
    one.is_tried = true;
    one.due =
        loop_.now() + std::max(resolve_interval_min,
                               static_cast<std::int64_t>(followed_.size()) * resolve_interval_each);
    timer_.set(loop_.now());
    if (one.handshake_deadline != nullptr) {
        one.handshake_deadline->cancel();
    }
    one.handshake = nullptr;  // last: it may own the caller
}

}  // namespace jetway::ingress
