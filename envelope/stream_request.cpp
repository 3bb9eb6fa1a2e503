#include "envelope/stream_request.h"

#include "envelope/cursor.h"
#include "envelope/packer.h"
#include "envelope/service_entry.h"

namespace jetway::envelope {

void append_stream_request(base::Bytes& to, const StreamRequest& request) {
    Packer(to)
        .map(3U + (request.is_query ? 1U : 0U) + (request.peer.empty() ? 0U : 1U) +
             (request.port == 0 ? 0U : 1U) + (request.traceparent.empty() ? 0U : 1U))
        .text("service")
        .text(request.service)
        .text("address")
        .text(request.address)
        .text("from")
        .text(request.from);
    if (!request.peer.empty()) {
        Packer(to).text("peer").text(request.peer);
    }
    if (request.port != 0) {
        Packer(to).text("port").number(request.port);
    }
    if (request.is_query) {
        Packer(to).text("query").boolean(true);
    }
    if (!request.traceparent.empty()) {  // last, where relays look for it
        Packer(to).text("traceparent").text(request.traceparent);
    }
}

base::Result<StreamRequest> read_stream_request(base::ByteView body) {
    StreamRequest request;
    Cursor cursor(body);
    std::uint32_t keys = 0;
    bool whole = cursor.read_map(keys);
    for (std::uint32_t i = 0; whole && i < keys; ++i) {
        std::string_view key;
        whole = cursor.read_text(key);
        if (whole && key == "port") {
            std::uint64_t port = 0;
            whole = cursor.read_unsigned(port) && port <= UINT16_MAX;
            request.port = static_cast<std::uint16_t>(port);
            continue;
        }
        if (whole && key == "query") {
            whole = cursor.read_boolean(request.is_query);
            continue;
        }
        std::string* const field = key == "service"       ? &request.service
                                   : key == "address"     ? &request.address
                                   : key == "from"        ? &request.from
                                   : key == "peer"        ? &request.peer
                                   : key == "traceparent" ? &request.traceparent
                                                          : nullptr;
        whole = whole && (field == nullptr ? cursor.skip() : read_short_text(cursor, *field));
    }
    if (!whole || request.service.empty() || request.address.empty()) {
        return base::Error{"bad-envelope",
                           "a stream is opened with a map that has `service` and `address`"};
    }
    return request;
}

}  // namespace jetway::envelope
