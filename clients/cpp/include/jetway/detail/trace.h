// W3C trace context: what a handler passes on to its answer and to its nested messages.
#pragma once

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>

#include "jetway/envelope.h"

namespace jetway::detail {

// The header `traceparent`, and perhaps `tracestate`. Null if there is no context.
using Trace = std::shared_ptr<const Headers>;

inline Trace trace_of(const Headers& headers) {
    if (headers.empty()) {
        return nullptr;
    }
    const auto parent = headers.find("traceparent");
    if (parent == headers.end()) {
        return nullptr;
    }
    Headers trace{*parent};
    if (const auto state = headers.find("tracestate"); state != headers.end()) {
        trace.insert(*state);
    }
    return std::make_shared<const Headers>(std::move(trace));
}

// Ignores letter case. `name` is in lower case.
inline bool has_header(const Headers& headers, std::string_view name) {
    const auto is_same = [](char given, char lower) {
        return (given >= 'A' && given <= 'Z' ? given - 'A' + 'a' : given) == lower;
    };
    return std::any_of(headers.begin(), headers.end(), [&](const auto& header) {
        return std::equal(header.first.begin(), header.first.end(), name.begin(), name.end(),
                          is_same);
    });
}

// The program's own headers win.
inline Headers with_trace(Headers headers, const Headers& trace) {
    if (!has_header(headers, "traceparent")) {
        for (const auto& header : trace) {
            if (!has_header(headers, header.first)) {
                headers.insert(header);
            }
        }
    }
    return headers;
}

// Sets the context of this thread for as long as it lives.
class TraceScope {
public:
    explicit TraceScope(Trace trace)
        : trace_(std::move(trace)), outer_(std::exchange(innermost(), this)) {}
    TraceScope(const TraceScope&) = delete;
    TraceScope& operator=(const TraceScope&) = delete;
    ~TraceScope() { innermost() = outer_; }

    static Trace current() { return innermost() != nullptr ? innermost()->trace_ : nullptr; }

private:
    // A plain pointer, so that destructors of static objects can still send.
    static const TraceScope*& innermost() {
        thread_local const TraceScope* scope = nullptr;
        return scope;
    }

    const Trace trace_;
    const TraceScope* const outer_;
};

}  // namespace jetway::detail
