// The wire formats of streamed calls and of cancellation (docs/protocol.md, "Streamed calls").
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/bytes.h"
#include "envelope/request_key.h"

namespace jetway::envelope {

inline constexpr std::string_view ticket_prefix = "client-call-";

// The address at which a caller waits for the handler of a streamed call. The fields are views.
struct Ticket {
    bool is_protected = false;
    std::string_view secret;  // letters and digits
    std::string_view service;
    std::string_view machine;  // of the caller

    std::string text() const;
};
std::optional<Ticket> read_ticket(std::string_view text);

// The body of a CANCEL. A client names the request's `destination`, a router its `source`.
struct Cancel {
    std::string_view address;
    base::ByteView id;  // raw msgpack
};
std::optional<Cancel> read_cancel_of_client(base::ByteView body);
void append_cancel_for_service(base::Bytes& to, const Cancel& cancel);

// Reads the body of a RENEW. The key points into it.
std::optional<RequestKey> read_renew(base::ByteView body);

}  // namespace jetway::envelope
