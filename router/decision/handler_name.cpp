#include "router/decision/handler_name.h"

#include <algorithm>

#include "envelope/address.h"

namespace jetway::router {

std::optional<base::Bytes> addressed_to_handler(const Transit& transit,
                                                const services::Attachments& attachments,
                                                TerminalId client, std::string_view service) {
    const envelope::Address to = envelope::split_address(transit.view.destination);
    const services::Attachments::Names& names = attachments.names(client);
    const std::string_view capability = envelope::capability_of(to.service);
    // The client knows only the capabilities that it has named itself, not those of the file.
    const auto would_take = [&](const std::string& name) {
        return capability.empty() ||
               std::ranges::count(attachments.find(client, name)->service.capabilities,
                                  capability) > 0;
    };
    if (to.service == service || std::ranges::all_of(names, [&](const std::string& name) {
            return would_take(name) == (name == service);
        })) {
        return std::nullopt;
    }
    base::Bytes body;
    envelope::append_with_destination(
        body, transit.body,
        to.machine.empty() ? std::string(service) : envelope::make_address(service, to.machine));
    return body;
}

}  // namespace jetway::router
