#include "envelope/call.h"

#include "envelope/address.h"
#include "envelope/cursor.h"
#include "envelope/envelope.h"
#include "envelope/packer.h"

namespace jetway::envelope {

std::string Ticket::text() const {
    std::string name(ticket_prefix);
    name.append(is_protected ? "p" : "o").append(secret).append("-").append(service);
    return make_address(name, machine);
}

std::optional<Ticket> read_ticket(std::string_view text) {
    if (!text.starts_with(ticket_prefix)) {
        return std::nullopt;
    }
    const Address address = split_address(text.substr(ticket_prefix.size()));
    const std::size_t dash = address.service.find('-');
    if (dash == std::string_view::npos || dash < 2 || !valid_name(address.machine)) {
        return std::nullopt;
    }
    const Ticket ticket{.is_protected = address.service.front() == 'p',
                        .secret = address.service.substr(1, dash - 1),
                        .service = address.service.substr(dash + 1),
                        .machine = address.machine};
    return valid_name(ticket.service) ? std::optional(ticket) : std::nullopt;
}

// Its keys are those of the request.
std::optional<Cancel> read_cancel_of_client(base::ByteView body) {
    constexpr std::size_t size_max = 1'024;
    if (body.size() > size_max) {
        return std::nullopt;
    }
    const base::Bytes shorter = without_nil_keys(body);
    EnvelopeView view;
    if (read_envelope(shorter.empty() ? body : base::ByteView(shorter), view) != nullptr ||
        view.id.empty()) {
        return std::nullopt;
    }
    std::string_view destination;  // it has to point into `body`
    Cursor(find_value(body, "destination")).read_text(destination);
    return Cancel{destination, find_id(body)};
}

void append_cancel_for_service(base::Bytes& to, const Cancel& cancel) {
    Packer(to).map(2).text("source").text(cancel.address).text("id").raw(cancel.id);
}

std::optional<RequestKey> read_renew(base::ByteView body) {
    std::string_view source;
    const base::ByteView id = find_id(body);
    if (id.empty() || !Cursor(find_value(body, "source")).read_text(source)) {
        return std::nullopt;
    }
    return RequestKey(source, id);
}

}  // namespace jetway::envelope
