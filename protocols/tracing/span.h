// Span and SpanQueue: spans as the protobuf of OTLP (https://opentelemetry.io/docs/specs/otlp/).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/bytes.h"
#include "base/time.h"
#include "protocols/tracing/context.h"

namespace jetway::tracing {

struct SpanIds {
    Context own{};
    std::uint64_t parent = 0;  // 0 at the root of a trace

    bool empty() const { return own.span == 0; }
};

// Texts may be hostile: they are cut, and invalid UTF-8 and control characters are replaced.
class Span {
public:
    enum class Kind : std::uint8_t { internal = 1, server = 2, client = 3 };

    // Its name is `verb`, a space, and `object`.
    Span(const SpanIds& ids, Kind kind, std::string_view verb, std::string_view object,
         base::Instant start);

    // An empty text is left out.
    Span& set(std::string_view key, std::string_view text);
    Span& set(std::string_view key, std::uint64_t number);
    // Call it at most once.
    Span& fail(std::string_view code, std::string_view message);

    base::Instant start() const { return start_; }

private:
    friend class SpanQueue;

    base::Bytes fields_;  // all but the times
    base::Instant start_;
};

// Finished spans that wait for their export. When it is full, it drops new ones.
class SpanQueue {
public:
    static constexpr std::size_t bytes_max = std::size_t{2}
                                             << 20U;  // collectors take 4 MiB or more

    // The Unix time of the Instant zero.
    void set_epoch(base::Duration epoch) { epoch_ = epoch; }
    base::Duration epoch() const { return epoch_; }
    void add(const Span& span, base::Instant end);
    std::size_t size() const { return count_; }
    std::size_t bytes() const { return spans_.size(); }

    struct Batch {
        std::string request;  // an ExportTraceServiceRequest
        std::uint64_t spans = 0;
    };
    // Empties the queue. The spans are those of the service `role@machine`.
    Batch take(std::string_view role, std::string_view machine);

    struct Counters {
        std::uint64_t exported = 0;
        std::uint64_t overflowed = 0;
        std::uint64_t failed = 0;  // the collector didn't take them
    };
    Counters& counters() { return counters_; }
    const Counters& counters() const { return counters_; }

private:
    base::Bytes spans_;
    std::size_t count_ = 0;
    base::Duration epoch_{};
    Counters counters_;
};

// How many spans an ExportTraceServiceResponse says were rejected.
std::uint64_t rejected_spans(base::ByteView response);
// The reason that it gives; may be empty.
std::string rejection_message(base::ByteView response);

}  // namespace jetway::tracing
