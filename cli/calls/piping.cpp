#include "cli/calls/piping.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <string>

#include "faces/console/text.h"

namespace jetway::cli {

namespace {

// Shows on stderr how many bytes went each way. On a terminal, one line is written again and again.
class Progress {
public:
    explicit Progress(const client::Relay& relay) : relay_(relay) {}

    void show(base::Duration time) {
        const auto one = [time](std::uint64_t bytes, std::uint64_t before) {
            const double seconds = std::chrono::duration<double>(time).count();
            const auto rate = static_cast<std::uint64_t>(static_cast<double>(bytes - before) /
                                                         std::max(seconds, 0.001));
            return console::format_bytes(bytes) + " (" + console::format_bytes(rate) + "/s)";
        };
        const std::string line =
            "sent " + one(relay_.sent(), sent_) + ", received " + one(relay_.received(), received_);
        sent_ = relay_.sent();
        received_ = relay_.received();
        const std::string text = terminal_ ? "\r" + line + "\x1b[K" : line + "\n";
        std::fwrite(text.data(), 1, text.size(), stderr);
    }
    void end() const {
        if (terminal_) {
            std::fputc('\n', stderr);
        }
    }

private:
    const client::Relay& relay_;
    bool terminal_ = ::isatty(STDERR_FILENO) == 1;
    std::uint64_t sent_ = 0;
    std::uint64_t received_ = 0;
};

}  // namespace

void Piping::start(std::unique_ptr<io::Stream> peer) {
    auto standard = io::StandardStream::open(runtime_.loop(), options_.filter);
    if (!standard) {
        broken_ = standard.error();
        peer->close();
        unused_peer_ = std::move(peer);
        return;
    }
    standard_ = std::move(*standard);
    relay_.emplace(standard_->take(), std::move(peer), [this](const base::Error* why) {
        has_ended_ = true;
        if (why != nullptr) {
            broken_ = *why;
        }
    });
    relay_->check_first_end([this] { return standard_->check_input(); });
    if (options_.ends_with_peer) {
        relay_->end_with_second();
    }
}

std::optional<base::Error> Piping::run() {
    constexpr base::Duration progress_interval = std::chrono::seconds(1);
    if (!relay_) {
        return broken_;
    }
    Progress progress(*relay_);
    base::Instant shown = runtime_.now();
    while (!runtime_.wait_until([this] { return has_ended_; }, options_.shows_progress
                                                                   ? shown + progress_interval
                                                                   : base::never)) {
        progress.show(runtime_.now() - std::exchange(shown, runtime_.now()));
    }
    if (options_.shows_progress) {
        progress.show(runtime_.now() - shown);
        progress.end();
    }
    return broken_;
}

std::optional<base::Error> Piping::finish() {
    relay_.reset();
    runtime_.wait_until([this] { return runtime_.loop().lingering() == 0; }, base::never);
    const base::Result<void> written = standard_ ? standard_->finish() : base::Result<void>();
    return written ? std::nullopt : std::optional(written.error());
}

}  // namespace jetway::cli
