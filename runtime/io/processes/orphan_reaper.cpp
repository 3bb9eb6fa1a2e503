#include "runtime/io/processes/orphan_reaper.h"

#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#include <csignal>
#include <set>

#include "runtime/io/loop/loop_state.h"

namespace jetway::io {

namespace {

std::set<pid_t> children_of_loop(Loop& loop) {
    std::set<pid_t> children;
    const auto add = [](uv_handle_t* handle, void* to) {
        if (handle->type == UV_PROCESS && uv_is_active(handle) != 0) {
            static_cast<std::set<pid_t>*>(to)->insert(reinterpret_cast<uv_process_t*>(handle)->pid);
        }
    };
    uv_walk(&loop.state().uv, add, &children);
    return children;
}

// Returns 0 if there is none. The child stays a zombie.
pid_t first_ended_child() {
    siginfo_t child{};
    return ::waitid(P_ALL, 0, &child, WEXITED | WNOHANG | WNOWAIT) == 0 ? child.si_pid : 0;
}

}  // namespace

OrphanReaper::OrphanReaper(Loop& loop) : loop_(loop), timer_(loop, [this] { reap(); }) {
    if (::getpid() == 1) {
        signals_.emplace(loop, std::vector{SIGCHLD}, [this](int) { timer_.set(loop_.now()); });
        timer_.set(loop.now());
    }
}

void OrphanReaper::reap() {
    if (first_ended_child() == 0) {
        return;
    }
    const std::set<pid_t> spared = children_of_loop(loop_);
    while (const pid_t child = first_ended_child()) {
        if (spared.contains(child)) {
            return timer_.set(loop_.now());  // it hides the others until libuv has taken its status
        }
        ::waitpid(child, nullptr, WNOHANG);
    }
}

}  // namespace jetway::io
