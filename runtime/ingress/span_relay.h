// SpanRelay: reads HAProxy's log lines of sampled requests, and exports them as spans (faces/ingress/spans.h).
#pragma once

#include <list>
#include <memory>
#include <string>

#include "faces/ingress/haproxy.h"
#include "runtime/daemon/admin/span_exporter.h"
#include "runtime/ingress/output.h"
#include "runtime/io/sockets/listener.h"

namespace jetway::ingress {

class SpanRelay {
public:
    // `output` is borrowed.
    SpanRelay(io::Loop& loop, const Site& site, const std::string& machine, const Output& output);

    // An empty URL ends the export.
    void set_endpoint(const std::string& url) { exporter_.set_endpoint(url); }

private:
    // There is one for each process of HAProxy.
    struct Reader final : io::StreamHandler {
        Reader(tracing::SpanQueue& spans, std::unique_ptr<io::Stream> from);
        void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
        void on_writable() override {}
        void on_closed(const base::Error& /*why*/) override { is_closed = true; }

        tracing::SpanQueue& queue;
        std::unique_ptr<io::Stream> stream;
        std::string unfinished;  // line
        bool is_closed = false;
    };

    tracing::SpanQueue queue_;
    std::list<Reader> readers_;
    daemon::SpanExporter exporter_;
    std::unique_ptr<io::Listener> listener_;
};

}  // namespace jetway::ingress
