// SpanExporter: sends spans to an OTLP/HTTP collector, one request at a time.
//
// Promises: nothing waits for the collector. Spans that it doesn't take are counted and dropped.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/failure_log.h"
#include "runtime/daemon/http_call.h"
#include "tracing/options.h"
#include "tracing/span.h"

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
    // Sends what is queued, unless a request is under way.
    void flush();
    bool is_busy() const { return call_ != nullptr; }

private:
    void on_timer();
    void on_done(std::uint64_t spans, const base::Result<unsigned>& status);

    io::Loop& loop_;
    Source source_;
    std::optional<tracing::Collector> collector_;
    std::shared_ptr<const io::TlsContext> system_trust_;
    base::FailureLog failures_;
    std::unique_ptr<HttpCall> call_;
    io::Timer timer_;
};

}  // namespace jetway::daemon
