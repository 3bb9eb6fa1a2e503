// OwnServices: takes the envelopes that the router answers itself. These go to `router`, to `echo`,
// or to a service at an http:// address. Deliverer counts them, or refuses those that aren't taken.
// Each notice of another router goes from here to the part that it is for.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "router/calls/calls.h"

namespace jetway::router {

struct ForwardingParts;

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
    // which may have an @machine. `owner` has sent the envelope. Its `report_to` must be settled.
    using OnHttp = std::function<std::optional<NotTaken>(
        const Transit& transit, const std::string& service, std::string_view owner)>;

    explicit OwnServices(ForwardingParts& parts) : of_(parts) {}

    // Without this, envelopes to services at http:// addresses are refused.
    void on_http(OnHttp callback) { on_http_ = std::move(callback); }

    std::optional<NotTaken> take_for_router(const Transit& transit, base::Instant now);
    std::optional<NotTaken> take_for_http(Transit& transit, const Destination& to,
                                          base::Instant now);
    // Sends the envelope's data to the address for answers.
    void echo(const Transit& transit, base::Instant now);

private:
    bool take_notice(const Transit& transit, base::Instant now);

    ForwardingParts& of_;
    OnHttp on_http_;
};

}  // namespace jetway::router
