#include "runtime/daemon/admin/span_exporter.h"

#include <chrono>
#include <random>
#include <utility>

#include "runtime/io/tls/tls_context.h"

namespace jetway::daemon {

namespace {

constexpr base::Duration export_interval = std::chrono::seconds(1);
// For a queue that fills quickly.
constexpr base::Duration busy_export_interval = std::chrono::milliseconds(100);
constexpr base::Duration export_timeout = std::chrono::seconds(10);
constexpr std::size_t export_response_max = std::size_t{64} << 10U;

base::Duration retry_after_of(const http::HttpHead& head) {
    const auto field = [&head](std::string_view name) {
        const std::string* value = head.only(name);
        return value != nullptr ? std::string_view(*value) : std::string_view();
    };
    return tracing::parse_retry_after(field("retry-after"), field("date"),
                                      std::chrono::system_clock::now().time_since_epoch());
}

}  // namespace

SpanExporter::SpanExporter(io::Loop& loop, Source source)
    : loop_(loop),
      source_(std::move(source)),
      retries_(std::random_device()()),
      timer_(loop, [this] { on_timer(); }) {}

void SpanExporter::set_endpoint(const std::string& url) {
    if (std::exchange(url_, url) != url) {
        call_ = nullptr;
        retries_.reset();
    }
    collector_ = tracing::parse_endpoint(url);
    if (collector_ && collector_->is_encrypted) {
        const auto trust = io::TlsContext::load({});
        system_trust_ = trust ? *trust : io::TlsContext::without_trust();
    }
    on_timer();
}

void SpanExporter::on_timer() {
    if (!collector_) {
        source_.queue.counters().failed +=
            source_.queue.take({}, {}).spans + std::exchange(batch_, {}).spans;
        return;
    }
    const bool is_filling = source_.queue.bytes() > tracing::SpanQueue::bytes_max / 32;
    timer_.set(loop_.now() + (is_filling ? busy_export_interval : export_interval));
    if (retries_.next_export() > loop_.now()) {
        timer_.set(std::min(timer_.at(), retries_.next_export()));
    }
    source_.queue.set_epoch(std::chrono::system_clock::now().time_since_epoch() -
                            loop_.fresh_now().time_since_epoch());
    flush();
}

void SpanExporter::flush() {
    if (!collector_ || is_busy()) {
        return;
    }
    source_.before_export();
    if (batch_.spans + source_.queue.size() == 0 || loop_.now() < retries_.next_export()) {
        return;
    }
    if (batch_.spans == 0) {
        batch_ = source_.queue.take(source_.role, source_.machine);
    }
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
                                      .body = batch_.request},
                          .body_bytes_max = export_response_max,
                          .trust = system_trust_},
        export_timeout, [this](const base::Result<unsigned>& result) { on_done(result); });
}

// The status decides, also if the rest of the answer is missing or too long.
void SpanExporter::on_done(const base::Result<unsigned>& result) {
    const std::unique_ptr<HttpCall> call = std::move(call_);
    const unsigned status = call->has_head() ? call->head().status : 0;
    if (status / 100 == 2) {
        retries_.reset();
        const base::ByteView body = base::as_bytes(call->body());
        const std::string message = tracing::rejection_message(body);
        finish_batch(std::min(batch_.spans, tracing::rejected_spans(body)),
                     "it rejected some" + (message.empty() ? "" : ": " + message));
        return;
    }
    const std::string why = call->has_head()
                                ? "it answered with the status " + std::to_string(status)
                                : result.error().detail;
    const bool may_pass =
        call->has_head() ? tracing::is_retryable(status)
                         : result.error().code != "certificate" && result.error().code != "http";
    if (!may_pass) {
        retries_.reset();
        finish_batch(batch_.spans, why);
    } else if (retries_.on_failure(retry_after_of(call->head()), loop_.fresh_now())) {
        warn("spans delayed", why);
    } else {
        finish_batch(batch_.spans, why);
    }
}

void SpanExporter::finish_batch(std::uint64_t lost, const std::string& why) {
    tracing::SpanQueue::Counters& counters = source_.queue.counters();
    counters.exported += std::exchange(batch_, {}).spans - lost;
    counters.failed += lost;
    if (lost > 0) {
        warn("spans dropped", why);
    }
}

void SpanExporter::warn(const std::string& event, const std::string& why) {
    const tracing::SpanQueue::Counters& counters = source_.queue.counters();
    if (const auto report =
            failures_.note(event + why,
                           {base::Report::Level::warning,
                            event,
                            {{"collector", collector_ ? collector_->server.place() : ""},
                             {"why", why},
                             {"dropped", std::to_string(counters.failed + counters.overflowed)}}},
                           loop_.now())) {
        source_.on_report(*report);
    }
}

}  // namespace jetway::daemon
