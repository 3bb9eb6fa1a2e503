#include "runtime/client/subscribe.h"

#include <nlohmann/json.hpp>
#include <utility>

#include "envelope/address.h"
#include "runtime/client/control.h"

namespace jetway::client {

std::uint64_t subscribe(Client& router, const std::string& service,
                        std::optional<std::uint64_t> after, base::Instant now,
                        base::Duration patience,
                        std::function<void(base::Result<envelope::Json>)> on_answer,
                        SubscribeOptions options) {
    const base::Duration longest_wait = options.longest_wait;
    ControlRequest request{
        .request = "subscribe", .args = {{"service", service}}, .machine = router.machine_id()};
    if (options.with_policy) {
        request.args["withPolicy"] = true;
    }
    if (after) {
        request.args["after"] = *after;
        request.args["waitMs"] = base::to_microseconds(longest_wait) / 1'000;
    }
    const std::string destination = envelope::make_address("router", request.machine);
    const base::Bytes data = control_data(request);
    envelope::EnvelopeFields fields;
    fields.destination = destination;
    fields.data = data;
    return router.ask(
        fields, now + longest_wait + patience,
        [on_answer = std::move(on_answer)](const base::Result<envelope::EnvelopeView>& view) {
            on_answer(view ? envelope::answer_of(*view)
                           : base::Result<envelope::Json>(view.error()));
            return false;
        });
}

}  // namespace jetway::client
