// OwnServices: takes the envelopes that the router answers itself. These go to `router`, to `echo`,
// or to a service at an http:// address. Forwarder counts them, or refuses those that aren't taken.
// Each notice of another router goes from here to the part that it is for.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "router/calls/calls.h"
#include "router/transit/paths.h"

namespace jetway::router {

class Delivery;

class OwnServices {
public:
    struct NotTaken {
        Refusal code{};
        std::string why;
    };
    // Takes a request to `router@` this machine, which is answered later.
    using OnRequest = std::function<std::optional<NotTaken>(const envelope::EnvelopeView& request,
                                                            const Transit&)>;
    // Makes an HTTP request from an envelope, and answers it later. `service` is the one to ask,
    // which may have an @machine. `owner` has sent the envelope.
    using OnHttp = std::function<std::optional<NotTaken>(
        const Transit& transit, const std::string& service, std::string_view owner)>;

    // The references must outlive this object.
    OwnServices(const Options& options, ConnectionTable& connections, Paths& paths, Calls& calls,
                Delivery& delivery, Calls::Outlet& outlet, OnRequest on_request)
        : options_(options),
          connections_(connections),
          paths_(paths),
          calls_(calls),
          delivery_(delivery),
          outlet_(outlet),
          on_request_(std::move(on_request)) {}

    // Without this, envelopes to services at http:// addresses are refused.
    void on_http(OnHttp callback) { on_http_ = std::move(callback); }

    std::optional<NotTaken> take_for_router(const Transit& transit, base::Instant now);
    std::optional<NotTaken> take_for_http(Transit& transit, const Destination& to,
                                          base::Instant now);
    // Sends the envelope's data to the address for answers.
    void echo(const Transit& transit, base::Instant now);

private:
    void take_notice(const Transit& transit, base::Instant now);

    const Options& options_;
    ConnectionTable& connections_;
    Paths& paths_;
    Calls& calls_;
    Delivery& delivery_;
    Calls::Outlet& outlet_;
    OnRequest on_request_;
    OnHttp on_http_;
};

}  // namespace jetway::router
