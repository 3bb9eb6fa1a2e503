#include "runtime/ingress/span_relay.h"

#include "faces/ingress/spans.h"

namespace jetway::ingress {

SpanRelay::SpanRelay(io::Loop& loop, const Site& site, const std::string& machine,
                     const Output& output)
    : exporter_(loop,
                {queue_, "ingress", machine,
                 [this] { readers_.remove_if([](const Reader& one) { return one.is_closed; }); },
                 [&output](const base::Report& report) {
                     std::string line = report.event + ":";
                     for (const auto& [key, value] : report.fields) {
                         line.append(" ").append(key).append("=").append(value);
                     }
                     output.complain(line);
                 }}) {
    auto listener = io::Listener::open(loop, io::Endpoint::unix_socket(site.spans()),
                                       [this](std::unique_ptr<io::Stream> stream) {
                                           readers_.emplace_back(queue_, std::move(stream));
                                       });
    if (!listener) {
        output.complain("no spans are exported: " + listener.error().detail);
        return;
    }
    listener_ = std::move(*listener);
    exporter_.set_endpoint(site.tracing.endpoint);
}

SpanRelay::Reader::Reader(tracing::SpanQueue& spans, std::unique_ptr<io::Stream> from)
    : queue(spans), stream(std::move(from)) {
    stream->set_handler(this);
    stream->start_reading();
}

void SpanRelay::Reader::on_read(base::ByteView bytes,
                                const std::shared_ptr<base::Bytes>& /*owner*/) {
    constexpr std::size_t line_max = 8'192;
    unfinished += base::as_text(bytes);
    std::string_view rest = unfinished;
    for (std::size_t end = rest.find('\n'); end != std::string_view::npos; end = rest.find('\n')) {
        add_span_of(rest.substr(0, end), queue);
        rest.remove_prefix(end + 1);
    }
    unfinished = std::string(rest.substr(0, line_max));
}

}  // namespace jetway::ingress
