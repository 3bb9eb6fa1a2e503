// What a child of fork() must not keep of its parent's clients.
#pragma once

#include <pthread.h>
#include <unistd.h>

#include <mutex>
#include <set>

namespace jetway::detail {

// While one of these lives, fork() waits. So a child never inherits this lock, or half of a change
// that was made under it. Take no other lock meanwhile.
class ForkGuard {
public:
    ForkGuard() = default;

    // A child that kept the connection would keep its dead parent's services attached.
    void close_in_children(int socket) const { state_.sockets.insert(socket); }
    void forget(int socket) const { state_.sockets.erase(socket); }

private:
    struct State {
        State() {
            ::pthread_atfork([] { state().mutex.lock(); }, [] { state().mutex.unlock(); },
                             in_child);
        }

        std::mutex mutex;
        std::set<int> sockets;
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
        state().mutex.unlock();
    }

    State& state_ = state();
    std::lock_guard<std::mutex> lock_{state_.mutex};
};

}  // namespace jetway::detail
