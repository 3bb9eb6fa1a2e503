#include "router/stream_ends/stream_meter.h"

namespace jetway::router {

// Streams that belong to an envelope start no trace.
std::string StreamMeter::begin_span(Tracer& tracer, const StreamUse& use,
                                    const envelope::StreamRequest& request, base::Instant now) {
    if (!tracer.is_on() || use.purpose != StreamUse::Purpose::instance) {
        return {};
    }
    const bool starts_trace = use.opened_here && !use.is_authorized && tracer.samples();
    const tracing::SpanIds ids =
        starts_trace ? tracer.start_trace(now) : tracer.continue_trace(request.traceparent);
    if (ids.empty()) {
        return {};
    }
    using Side = tracing::Span::Kind;
    span_ =
        std::make_unique<tracing::Span>(ids, use.opened_here ? Side::client : Side::server,
                                        use.opened_here ? "connect" : "accept", use.service, now);
    span_->set("jetway.source", use.owner)
        .set("jetway.instance", request.address)
        .set("jetway.peer", use.machine);
    return ids.own.text();
}

void StreamMeter::count_in(std::shared_ptr<ServiceMeter> service, base::Instant now) {
    service_ = std::move(service);
    if (service_ != nullptr) {
        service_->figures.add(Figure::connections, 1, now);
        ++service_->open_connections;
    }
}

StreamMeter::Seen StreamMeter::on_bytes(bool is_from_caller, base::ByteView bytes,
                                        base::Instant now) {
    (is_from_caller ? caller_bytes_ : server_bytes_) += bytes.size();
    last_bytes_at_ = now;
    if (service_ != nullptr) {
        service_->bytes_in += is_from_caller ? bytes.size() : 0;
        service_->bytes_out += is_from_caller ? 0 : bytes.size();
    }
    if (watch_ && is_from_caller) {
        watch_->on_request_bytes(now);
        count_open(watch_->awaits_response());
    }
    return watch_ && !is_from_caller ? count(watch_->on_response_bytes(bytes), Figure::failed, now)
                                     : std::nullopt;
}

StreamMeter::Seen StreamMeter::on_end(bool is_of_caller, base::Instant now) {
    if (!watch_) {
        return std::nullopt;
    }
    return is_of_caller ? count(watch_->on_caller_end(now), Figure::timed_out, now)
                        : count(watch_->on_server_end(), Figure::failed, now);
}

StreamMeter::Seen StreamMeter::count(Seen seen, Figure failure, base::Instant now) {
    count_open(watch_->awaits_response());
    if (seen && service_ != nullptr) {
        ++service_->delivered;
        service_->add_response_time(seen->began, now);
        if (seen->is_good) {
            service_->figures.add(Figure::handled, 1, now);
        } else {
            service_->add_error(failure, failure == Figure::failed ? "failed" : "timeout", now);
        }
    }
    return seen;
}

void StreamMeter::count_open(bool is_open) {
    if (service_ != nullptr && std::exchange(has_open_request_, is_open) != is_open) {
        is_open ? ++service_->open_requests : --service_->open_requests;
    }
}

void StreamMeter::finish(Tracer& tracer, const StreamUse& use, const base::Error* why,
                         base::Instant now) {
    if (span_ != nullptr) {
        span_->set("jetway.bytes_sent", use.is_server() ? server_bytes_ : caller_bytes_)
            .set("jetway.bytes_received", use.is_server() ? caller_bytes_ : server_bytes_);
        // An errno name means that a program has reset its connection, as many do.
        if (why != nullptr && !why->code.starts_with('E')) {
            span_->fail(why->code, why->detail);
        }
        tracer.end(*span_, now);
    }
    if (service_ != nullptr) {
        --service_->open_connections;
        count_open(false);
        if (watch_ && watch_->awaits_response()) {  // the caller has given up
            ++service_->delivered;
            service_->add_error(Figure::timed_out, "timeout", now);
        }
    }
    *this = {};
}

}  // namespace jetway::router
