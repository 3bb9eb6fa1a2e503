// SpanExporter: sends spans to an OTLP/HTTP collector, one request at a time.
//
// Promises: nothing waits for the collector. A failed export is retried (protocols/tracing/retry.h), and newer
// spans wait in their bounded queue meanwhile. Spans that are given up are counted.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/failure_log.h"
#include "protocols/tracing/options.h"
#include "protocols/tracing/retry.h"
#include "protocols/tracing/span.h"
#include "runtime/daemon/http_call.h"

namespace jetway::daemon {

class SpanExporter {
public:
    struct Source {
        tracing::SpanQueue& queue;
        std::string role;  // `router` or `ingress`
        std::string machine;
        std::function<void()> before_export;
        std::function<void(const base::Report&)> on_report;
    };
    SpanExporter(io::Loop& loop, Source source);

    // An empty URL ends the export.
    void set_endpoint(const std::string& url);
    // Sends what is queued, unless a request is under way or the next one must wait.
    void flush();
    bool is_busy() const { return call_ != nullptr; }

private:
    void on_timer();
    void on_done(const base::Result<unsigned>& result);
    void finish_batch(std::uint64_t lost, const std::string& why);
    void warn(const std::string& event, const std::string& why);

    io::Loop& loop_;
    Source source_;
    std::string url_;
    std::optional<tracing::Collector> collector_;
    std::shared_ptr<const io::TlsContext> system_trust_;
    base::FailureLog failures_;
    tracing::SpanQueue::Batch batch_;  // under way, or waiting for its retry
    tracing::RetrySchedule retries_;
    std::unique_ptr<HttpCall> call_;
    io::Timer timer_;
};

}  // namespace jetway::daemon
