#include "runtime/io/loop/signals.h"

#include <unistd.h>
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
        end_by_signal(number);
    }
}

void replace_default_actions() {
    struct sigaction ending {};
    ending.sa_handler = end_unless_duplicate;
    ending.sa_flags = SA_RESTART;
    sigfillset(&ending.sa_mask);
    for (const int number : {SIGINT, SIGTERM}) {
        struct sigaction current {};
        if (::sigaction(number, nullptr, &current) == 0 && current.sa_handler == SIG_DFL) {
            ::sigaction(number, &ending, nullptr);
        }
    }
}

}  // namespace

void end_by_signal(int number) {
    constexpr int status_of_signal = 128;
    if (::getpid() == 1) {
        ::_exit(status_of_signal + number);
    }
    std::signal(number, SIG_DFL);
    std::raise(number);
}

void obey_signals_as_first_process() {
    if (::getpid() == 1) {
        replace_default_actions();
    }
}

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
    if (uv_hrtime() >= debounce_end && ::getpid() != 1) {
        return;
    }
    sigset_t all;
    sigfillset(&all);
    sigset_t mask;
    ::pthread_sigmask(SIG_BLOCK, &all, &mask);
    handles_.clear();  // libuv restores the default action
    replace_default_actions();
    ::pthread_sigmask(SIG_SETMASK, &mask, nullptr);
}

}  // namespace jetway::io
