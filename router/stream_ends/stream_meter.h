// StreamMeter: measures one end of a byte stream: its bytes, its HTTP requests and its span.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "envelope/stream_request.h"
#include "router/calls/service_meters.h"
#include "router/calls/tracer.h"
#include "router/services/http_watch.h"
#include "router/stream_ends/stream_access.h"

namespace jetway::router {

class StreamMeter {
public:
    using Seen = services::HttpWatch::Seen;

    // Returns the `traceparent` for the next router. It is empty if the stream isn't sampled.
    std::string begin_span(Tracer& tracer, const StreamUse& use,
                           const envelope::StreamRequest& request, base::Instant now);
    void watch_http(base::Duration timeout) { watch_.emplace(timeout); }
    bool watches_http() const { return watch_.has_value(); }
    // At the server's end: from now on, the stream counts in the metrics of its service.
    void count_in(std::shared_ptr<ServiceMeter> service, base::Instant now);

    // Both tell how an HTTP request has ended, if one has.
    Seen on_bytes(bool is_from_caller, base::ByteView bytes, base::Instant now);
    Seen on_end(bool is_of_caller, base::Instant now);
    // `why` is null after a clean end.
    void finish(Tracer& tracer, const StreamUse& use, const base::Error* why, base::Instant now);

    std::uint64_t caller_bytes() const { return caller_bytes_; }
    std::uint64_t server_bytes() const { return server_bytes_; }
    base::Instant last_bytes_at() const { return last_bytes_at_; }
    bool awaits_response() const { return watch_ && watch_->awaits_response(); }

private:
    Seen count(Seen seen, Figure failure, base::Instant now);
    void count_open(bool is_open);

    std::shared_ptr<ServiceMeter> service_;
    std::optional<services::HttpWatch> watch_;
    std::unique_ptr<tracing::Span> span_;
    std::uint64_t caller_bytes_ = 0;
    std::uint64_t server_bytes_ = 0;
    base::Instant last_bytes_at_{};
    bool has_open_request_ = false;
};

}  // namespace jetway::router
