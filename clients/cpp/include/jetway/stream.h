// One end of a streamed call.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "jetway/envelope.h"

namespace jetway {

namespace detail {
class Channel;
}  // namespace detail

// Carries parts in both directions. Its methods block, and throw JetwayError if the call has failed.
// One thread may read while another writes. Do that if the handler answers before it has read
// everything: otherwise both ends can wait for each other.
class Stream {
public:
    // For the library. `on_cancel` is empty at the handler's end.
    explicit Stream(std::shared_ptr<detail::Channel> channel, std::function<void()> on_cancel = {})
        : channel_(std::move(channel)), on_cancel_(std::move(on_cancel)) {}
    Stream(Stream&&) = default;
    Stream& operator=(Stream&&) = delete;

    // A caller that has not read to the end cancels the call.
    ~Stream();

    // The next part, or nothing after the last one.
    std::optional<Value> read();

    // Sends a part. Bytes that are longer than 8 MiB arrive in several parts.
    void write(const Value& part);

    // The caller has no more parts. A handler's parts end when it returns.
    void finish();

    // Breaks the call, from any thread.
    void cancel();

private:
    template <class Step>
    static auto after_begin(const Step& step) -> decltype(step()) {
        try {
            return step();
        } catch (const JetwayError& error) {
            // Programs take `begun` for a handler's error, so only a misleading code gets it.
            throw error.code == "closed" ? detail::as_begun(error) : error;
        }
    }

    std::shared_ptr<detail::Channel> channel_;
    std::function<void()> on_cancel_;
};

}  // namespace jetway

#ifndef JETWAY_COMPILED_LIB
#include "jetway/detail/stream_definitions.h"
#endif
