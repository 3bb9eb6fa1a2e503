// What a child of fork() must not keep of its parent's clients.
#pragma once

#include <pthread.h>
#include <unistd.h>

#include <cstdint>
#include <mutex>
#include <set>

#include "jetway/error.h"

namespace jetway::detail {

inline JetwayError foreign_client() {
    return not_run(JetwayError(
        "closed", "this client belongs to the parent process. Make a new one after fork()"));
}

// While one of these lives, fork() waits. So a child never inherits this lock, or half of a change
// that was made under it. Take no other lock meanwhile.
class ForkGuard {
public:
    ForkGuard() = default;

    // A child that kept the connection would keep its dead parent's services attached.
    void close_in_children(int socket) const { state_.sockets.insert(socket); }
    void forget(int socket) const { state_.sockets.erase(socket); }

    // It grows in each child, and never changes in a process that has several threads.
    static const std::uint64_t& forks() { return state().forks; }

private:
    struct State {
        State() {
            ::pthread_atfork([] { state().mutex.lock(); }, [] { state().mutex.unlock(); },
                             in_child);
        }

        std::mutex mutex;
        std::set<int> sockets;
        std::uint64_t forks = 0;
    };

    static State& state() {
        static State& only = *new State;  // never destroyed: static clients need it at exit
        return only;
    }

    static void in_child() {
        for (const int socket : state().sockets) {
            ::close(socket);
        }
        state().sockets.clear();
        ++state().forks;
        state().mutex.unlock();
    }

    State& state_ = state();
    std::lock_guard<std::mutex> lock_{state_.mutex};
};

}  // namespace jetway::detail
