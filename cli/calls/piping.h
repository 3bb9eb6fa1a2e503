// Piping: joins standard input and output with a stream, for `jetway connect` and
// `jetway request --stream`.
#pragma once

#include <memory>
#include <optional>

#include "runtime/client/relay.h"
#include "runtime/client/runtime.h"
#include "runtime/io/processes/standard_stream.h"

namespace jetway::cli {

class Piping {
public:
    struct Options {
        bool shows_progress = false;
        bool ends_with_peer = false;  // the rest of the input is dropped then
        io::StandardStream::Filter filter{};
    };

    Piping(client::Runtime& runtime, Options options)
        : runtime_(runtime), options_(std::move(options)) {}
    Piping(const Piping&) = delete;
    Piping& operator=(const Piping&) = delete;

    // `peer` lives until finish(). A callback of the loop may call this.
    void start(std::unique_ptr<io::Stream> peer);
    // Returns when both directions have ended, or with the reason why the stream has broken.
    std::optional<base::Error> run();
    // Waits until stdout has everything, or returns why it hasn't.
    std::optional<base::Error> finish();
    // True if the input could not be read, or the output not written.
    bool has_failed_here() const { return !standard_ || !standard_->check_input(); }

private:
    client::Runtime& runtime_;
    Options options_;
    std::unique_ptr<io::StandardStream> standard_;
    std::unique_ptr<io::Stream> unused_peer_;
    std::optional<client::Relay> relay_;
    bool has_ended_ = false;
    std::optional<base::Error> broken_;
};

}  // namespace jetway::cli
