#include "runtime/daemon/span_exporter.h"

#include <chrono>

#include "runtime/io/tls_context.h"

namespace jetway::daemon {

namespace {

constexpr base::Duration export_interval = std::chrono::seconds(1);
// For a queue that fills quickly.
constexpr base::Duration busy_export_interval = std::chrono::milliseconds(100);
constexpr base::Duration export_timeout = std::chrono::seconds(10);
constexpr std::size_t export_response_max = std::size_t{64} << 10U;

}  // namespace

SpanExporter::SpanExporter(io::Loop& loop, Source source)
    : loop_(loop), source_(std::move(source)), timer_(loop, [this] { on_timer(); }) {}

void SpanExporter::set_endpoint(const std::string& url) {
    collector_ = tracing::parse_endpoint(url);
    if (collector_ && collector_->is_encrypted) {
        const auto trust = io::TlsContext::load({});
        system_trust_ = trust ? *trust : io::TlsContext::without_trust();
    }
    on_timer();
}

void SpanExporter::on_timer() {
    if (!collector_) {
        source_.queue.counters().failed += source_.queue.take({}, {}).spans;
        return;
    }
    const bool is_filling = source_.queue.bytes() > tracing::SpanQueue::bytes_max / 32;
    timer_.set(loop_.now() + (is_filling ? busy_export_interval : export_interval));
    source_.queue.set_epoch(std::chrono::system_clock::now().time_since_epoch() -
                            loop_.fresh_now().time_since_epoch());
    flush();
}

void SpanExporter::flush() {
    if (!collector_ || is_busy()) {
        return;
    }
    source_.before_export();
    if (source_.queue.size() == 0) {
        return;
    }
    tracing::SpanQueue::Batch batch = source_.queue.take(source_.role, source_.machine);
    const base::Address& server = collector_->server;
    call_ = std::make_unique<HttpCall>(
        loop_,
        HttpCall::Request{.server = io::Endpoint::tcp(server.host, server.port),
                          .tls = collector_->is_encrypted,
                          .message = {.method = "POST",
                                      .host = server.place(),
                                      .path = collector_->path,
                                      .fields = {{"User-Agent", "jetway"},
                                                 {"Content-Type", "application/x-protobuf"}},
                                      .body = std::move(batch.request)},
                          .body_bytes_max = export_response_max,
                          .trust = system_trust_},
        export_timeout, [this, spans = batch.spans](const base::Result<unsigned>& status) {
            on_done(spans, status);
        });
}

void SpanExporter::on_done(std::uint64_t spans, const base::Result<unsigned>& status) {
    const std::unique_ptr<HttpCall> call = std::move(call_);
    const bool is_accepted = status && *status / 100 == 2;
    const std::uint64_t lost =
        is_accepted ? std::min(spans, tracing::rejected_spans(base::as_bytes(call->body())))
                    : spans;
    tracing::SpanQueue::Counters& counters = source_.queue.counters();
    counters.exported += spans - lost;
    counters.failed += lost;
    if (lost == 0) {
        return;
    }
    std::string why = is_accepted ? "it rejected some" : "";
    if (!is_accepted) {
        why = status ? "it answered with the status " + std::to_string(*status)
                     : status.error().detail;
    }
    if (const auto report =
            failures_.note(why,
                           {base::Report::Level::warning,
                            "spans dropped",
                            {{"collector", collector_ ? collector_->server.place() : ""},
                             {"why", why},
                             {"dropped", std::to_string(counters.failed + counters.overflowed)}}},
                           loop_.now())) {
        source_.on_report(*report);
    }
}

}  // namespace jetway::daemon
