// The part of ByteStreams that leads connections through HAProxy, and tells the router how HTTP
// requests end.
//
// The way to HAProxy is a protected stream from this machine to itself, which no relay can forge.
#include <algorithm>

#include "runtime/daemon/streams/byte_streams.h"

namespace jetway::daemon {

namespace {

// In the place of an instance's address.
constexpr std::string_view proxy_address = "http-rules";
constexpr std::string_view proxy_address_of_message = "http-rules-message";
constexpr base::Duration proxy_dial_timeout = std::chrono::seconds(5);

}  // namespace

// HAProxy would not know which of a service's instances have the capability that was asked for.
const router::ServiceEntry* ByteStreams::proxied_service(const StreamTarget& target) const {
    if (target.is_direct || target.port != 0) {
        return nullptr;
    }
    const router::ServiceEntry* service =
        carriers_.router().table().service(target.to, router::Takes::streams);
    return service != nullptr && proxy_.takes(*service) &&
                   (service->name == target.to || !service->mixed) &&
                   std::ranges::any_of(service->offers,
                                       [](const router::Offer& offer) {
                                           return offer.up() &&
                                                  offer.takes == router::Takes::streams;
                                       })
               ? service
               : nullptr;
}

base::Result<streams::StreamId> ByteStreams::open_to_proxy(const std::string& service,
                                                           const Caller& caller,
                                                           streams::Handler& handler) {
    return open(
        carriers_.router().options().machine,
        {.service = service,
         .address = std::string(caller.is_authorized ? proxy_address_of_message : proxy_address),
         .from = caller.owner,
         .peer = caller.peer},
        handler, caller.is_authorized);
}

bool ByteStreams::is_for_proxy(const std::string& machine,
                               const envelope::StreamRequest& request) const {
    return request.address.starts_with(proxy_address) &&
           machine == carriers_.router().options().machine;
}

void ByteStreams::dial_proxy(StreamId stream, const envelope::StreamRequest& request) {
    programs_.emplace(stream, Program{.service = request.service,
                                      .owner = request.from,
                                      .machine = carriers_.router().options().machine,
                                      .is_protected = true,
                                      .is_authorized = true,
                                      .is_proxied = true});
    Caller caller{request.from, request.peer, request.address == proxy_address_of_message};
    const router::ServiceEntry* service = carriers_.router().table().service(request.service);
    if (service != nullptr && carriers_.router().options().access.find(service->name) != nullptr) {
        caller.named = service->name;
    }
    proxy_.when_ready(request.service, [this, stream, caller](const auto& frontend) {
        const auto program = programs_.find(stream);
        if (program == programs_.end()) {
            return;
        }
        if (!frontend) {
            return on_proxy_dialled(stream, caller, frontend.error());
        }
        program->second.dialler = std::make_unique<io::Dialler>(
            carriers_.loop(), *frontend, proxy_dial_timeout, [this, stream, caller](auto socket) {
                on_proxy_dialled(stream, Caller(caller), std::move(socket));
            });
    });
}

void ByteStreams::on_proxy_dialled(StreamId stream, const Caller& caller,
                                   base::Result<std::unique_ptr<io::Stream>> socket) {
    wake();
    if (!socket) {
        report("HTTP rules are not applied", programs_.at(stream).service, caller.owner,
               socket.error());
        protected_.reset(stream, {std::string(not_reached), socket.error().detail});
        return remove(stream);
    }
    Program& program = programs_.at(stream);
    const ServiceProxy::Admitted admitted = proxy_.admit(caller);
    program.chosen = admitted.caller;
    // A new socket takes it all.
    (*socket)->write({{.own = {admitted.line.begin(), admitted.line.end()}, .shared = {}}});
    accept(stream, std::move(*socket));
}

void ByteStreams::join_from_proxy(std::unique_ptr<io::Stream> haproxy, base::Bytes first_bytes,
                                  const StreamTarget& target, const Caller& caller) {
    auto socket = std::make_unique<StreamSocket>(*this, streams_, std::move(haproxy));
    StreamSocket& joined = *socket;
    StreamTarget named = target;
    named.named = caller.named;
    if (join(std::move(socket), named, caller) && !first_bytes.empty()) {
        joined.send_first(std::move(first_bytes));
    }
    wake();
}

// Only splits and breakers need to know.
std::optional<services::HttpWatch> ByteStreams::watch_for(
    const router::Router::ChosenInstance& instance) const {
    constexpr base::Duration usual_timeout = std::chrono::seconds(30);
    const services::Policy& policy = *carriers_.router().table().service(instance.service)->policy;
    if (instance.address.scheme != envelope::InstanceAddress::Scheme::http ||
        (policy.split.empty() && !policy.breaker.on())) {
        return std::nullopt;
    }
    base::Duration timeout = policy.timeout > base::Duration{} ? policy.timeout : usual_timeout;
    if (policy.retry.try_timeout > base::Duration{}) {
        timeout = std::min(timeout, policy.retry.try_timeout);
    }
    return services::HttpWatch(timeout);
}

void ByteStreams::on_watched(StreamSocket& socket, StreamSocket::Event event,
                             base::ByteView bytes) {
    using Event = StreamSocket::Event;
    const auto found = programs_.find(socket.stream());
    if (found == programs_.end()) {
        return;
    }
    if (found->second.meter != nullptr) {
        return meter(found->second, event, bytes);
    }
    std::optional<services::HttpWatch>& watch = found->second.watch;
    if (!watch) {
        return;
    }
    const base::Instant now = carriers_.loop().now();
    if (event == Event::sent) {
        return watch->on_request_bytes(now);
    }
    const services::HttpWatch::Seen seen = event == Event::received
                                               ? watch->on_response_bytes(bytes)
                                           : event == Event::ended_here ? watch->on_caller_end(now)
                                                                        : watch->on_server_end();
    if (seen) {
        note_outcome(found->second, seen->is_good, seen->began);
    }
}

void ByteStreams::note_outcome(const Program& program, bool is_good, base::Instant since) {
    if (carriers_.router().on_connected(program.service, program.tried.back(), program.owner,
                                        is_good, since, carriers_.loop().now())) {
        proxy_.update_soon();
    }
}

}  // namespace jetway::daemon
