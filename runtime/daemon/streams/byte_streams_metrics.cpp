// The part of ByteStreams that counts for the metrics of services, and makes the spans of streams.
#include "runtime/daemon/streams/byte_streams.h"

namespace jetway::daemon {

// Returns the `traceparent` for the next router. Streams that belong to an envelope start no trace.
std::string ByteStreams::begin_span(Program& program, const envelope::StreamRequest& request) {
    router::Tracer& tracer = carriers_.router().tracer();
    if (!tracer.is_on() || program.is_call || program.is_proxied) {
        return {};
    }
    const base::Instant now = carriers_.loop().now();
    const bool starts_trace = program.opened_here && !program.is_authorized && tracer.samples();
    const tracing::SpanIds ids =
        starts_trace ? tracer.start_trace(now) : tracer.continue_trace(request.traceparent);
    if (ids.empty()) {
        return {};
    }
    using Kind = tracing::Span::Kind;
    program.span = std::make_unique<tracing::Span>(
        ids, program.opened_here ? Kind::client : Kind::server,
        program.opened_here ? "connect" : "accept", program.service, now);
    program.span->set("jetway.source", program.owner)
        .set("jetway.instance", request.address)
        .set("jetway.peer", program.machine);
    return ids.own.text();
}

void ByteStreams::end_span(Program& program, const base::Error* why) {
    if (program.span == nullptr) {
        return;
    }
    if (program.socket != nullptr) {
        program.span->set("jetway.bytes_sent", program.socket->bytes_read())
            .set("jetway.bytes_received", program.socket->bytes_for_program());
    }
    // An errno name means that a program has reset its connection, as many do.
    if (why != nullptr && !why->code.starts_with('E')) {
        program.span->fail(why->code, why->detail);
    }
    carriers_.router().tracer().end(*program.span, carriers_.loop().now());
    program.span = nullptr;
}

// Call it when the program's socket leads to an instance or a handler.
void ByteStreams::begin_metering(Program& program) {
    program.meter = carriers_.router().meter_of(program.service);
    if (program.meter != nullptr) {
        ++program.meter->connections;
        ++program.meter->open_connections;
        program.socket->watch();
    }
}

void ByteStreams::end_metering(const Program& program) {
    if (program.meter == nullptr) {
        return;
    }
    --program.meter->open_connections;
    if (program.watch && program.watch->awaits_response()) {  // the caller has given up
        ++program.meter->requests;
        ++program.meter->timed_out;
    }
}

void ByteStreams::count_refused(std::string_view destination) {
    const std::string_view address = envelope::split_port(destination).address;
    if (const auto meter = carriers_.router().meter_of(envelope::split_address(address).service)) {
        ++meter->connections;
        ++meter->refused;
    }
}

// The program is the server: it receives requests, and sends responses.
void ByteStreams::meter(Program& program, StreamSocket::Event event, base::ByteView bytes) {
    using Event = StreamSocket::Event;
    router::ServiceMeter& meter = *program.meter;
    (event == Event::received ? meter.bytes_in : meter.bytes_out) += bytes.size();
    if (!program.watch) {
        return;
    }
    const base::Instant now = carriers_.loop().now();
    services::HttpWatch::Seen seen;
    switch (event) {
        case Event::received:
            program.watch->on_request_bytes(now);
            break;
        case Event::sent:
            seen = program.watch->on_response_bytes(bytes);
            break;
        case Event::ended_there:
            seen = program.watch->on_caller_end(now);
            break;
        case Event::ended_here:
            seen = program.watch->on_server_end();
            break;
    }
    if (seen) {
        ++meter.requests;
        meter.add_response_time(now - seen->began);
        (event == Event::ended_there ? meter.timed_out : meter.failed) += seen->is_good ? 0U : 1U;
    }
}

}  // namespace jetway::daemon
