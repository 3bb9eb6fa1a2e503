#include "runtime/io/loop/signals.h"

#include <uv.h>

#include <atomic>
#include <csignal>
#include <cstdint>

#include "base/ensure.h"
#include "runtime/io/loop/loop_state.h"

namespace jetway::io {

namespace {

// One Ctrl-C can arrive twice: from the terminal, and from a parent such as timeout(1). The
// duplicate must not kill a process that has already destroyed its Signals, and is cleaning up.
constexpr std::uint64_t debounce_ns = 250'000'000;
std::atomic<std::uint64_t> debounce_end{0};  // by uv_hrtime(); global, as signal handlers are

void end_unless_duplicate(int number) {
    if (uv_hrtime() >= debounce_end) {
        std::signal(number, SIG_DFL);
        std::raise(number);
    }
}

}  // namespace

Signals::Signals(Loop& loop, const std::vector<int>& numbers, std::function<void(int)> on_signal)
    : on_signal_(std::make_shared<std::function<void(int)>>(std::move(on_signal))) {
    for (const int number : numbers) {
        auto handle = std::make_unique<uv_signal_t>();
        ensure(uv_signal_init(&loop.state().uv, handle.get()) == 0, "libuv can watch signals");
        handle->data = this;
        Handle<uv_signal_s>& owned = handles_.emplace_back(handle.release());
        const int status = uv_signal_start(
            owned.get(),
            [](uv_signal_t* caught, int which) {
                if (which == SIGINT || which == SIGTERM) {
                    debounce_end = uv_hrtime() + debounce_ns;
                }
                if (auto* self = static_cast<Signals*>(caught->data)) {
                    const auto callback = self->on_signal_;
                    (*callback)(which);
                }
            },
            number);
        ensure(status == 0, "only signals that can be caught are asked for");
    }
}

Signals::~Signals() {
    if (uv_hrtime() >= debounce_end) {
        return;
    }
    struct sigaction debounce {};
    debounce.sa_handler = end_unless_duplicate;
    debounce.sa_flags = SA_RESTART;
    sigfillset(&debounce.sa_mask);
    sigset_t mask;
    ::pthread_sigmask(SIG_BLOCK, &debounce.sa_mask, &mask);
    handles_.clear();  // libuv restores the default action
    for (const int number : {SIGINT, SIGTERM}) {
        struct sigaction current {};
        if (::sigaction(number, nullptr, &current) == 0 && current.sa_handler == SIG_DFL) {
            ::sigaction(number, &debounce, nullptr);
        }
    }
    ::pthread_sigmask(SIG_SETMASK, &mask, nullptr);
}

}  // namespace jetway::io
