// The thread that reads and writes the connection to the router.
#pragma once

#include <pthread.h>
#include <signal.h>

#include <array>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "jetway/detail/protocol.h"
#include "jetway/detail/socket.h"

namespace jetway::detail {

// Connects Protocol with a socket, and connects again when the connection breaks. No code of the program runs
// on its thread, so PINGs are answered whatever handlers do.
//
// The mutex protects everything here and in Protocol. Methods are called with it locked.
class Wire {
public:
    struct Owner {
        // It is called again and again, at the returned time at the latest.
        std::function<Time(Time now)> turn;
        std::function<void()> ended;
    };

    // An empty `router` is searched for at each try.
    Wire(std::mutex& mutex, Protocol& protocol, std::string router, Owner owner)
        : mutex_(mutex),
          protocol_(protocol),
          router_(std::move(router)),
          owner_(std::move(owner)) {}

    void start() {
        // Signals are for the program's threads.
        sigset_t all;
        sigset_t before;
        sigfillset(&all);
        pthread_sigmask(SIG_SETMASK, &all, &before);
        thread_ = std::thread([this] { run(); });
        pthread_sigmask(SIG_SETMASK, &before, nullptr);
    }

    // Waits for the thread, which ends after Protocol::end(). Call it without the mutex.
    void join() {
        if (thread_.joinable()) {
            thread_.join();
        }
    }

    // Write to this descriptor to wake the thread. Signal handlers can do that, too.
    int waker() const { return waker_.writer(); }

    // After every change of Protocol: writes what can be written at once, on the calling thread. That saves the
    // time to wake the other one.
    void flush() {
        write();
        if ((is_blocked_ && !awaits_room_) || protocol_.next_tick() < wakes_at_) {
            wake();
        }
    }

    // True if the thread will write by that time, even without flush().
    bool writes_by(Time time) const { return wakes_at_ <= time; }

    // The wire's own thread notifies after it has unlocked the mutex, which the woken threads need at once.
    void notify_all(std::condition_variable& changed) {
        if (std::this_thread::get_id() == thread_id_ &&
            (to_notify_ == nullptr || to_notify_ == &changed)) {
            to_notify_ = &changed;
        } else {
            changed.notify_all();
        }
    }

    void wake() {
        if (!std::exchange(is_woken_, true)) {
            waker_.raise();
        }
    }

private:
    static constexpr Duration connect_time = std::chrono::seconds(5);
    static constexpr Duration farewell_time = std::chrono::milliseconds(500);

    void run() {
        std::unique_lock<std::mutex> lock(mutex_);
        thread_id_ = std::this_thread::get_id();
        while (true) {
            try {
                const Time now = Clock::now();
                protocol_.tick(now);
                connect(lock);
                write();
                const Time turn = owner_.turn(now);
                if (protocol_.has_ended() && !say_farewell(now)) {
                    break;
                }
                wait(lock, std::min(turn, next_time()));
            } catch (const JetwayError& error) {
                close(error);
            } catch (const std::exception& error) {  // such as std::bad_alloc
                close(JetwayError("link-lost", error.what()));
            }
        }
        disconnect(socket_);
        owner_.ended();
        thread_id_ = {};
        unlock(lock);
    }

    void unlock(std::unique_lock<std::mutex>& lock) {
        std::condition_variable* changed = std::exchange(to_notify_, nullptr);
        lock.unlock();
        if (changed != nullptr) {
            changed->notify_all();
        }
    }

    // When the protocol has ended, writes the rest and waits until the router has read all of it. Returns false
    // when that is done.
    bool say_farewell(Time now) {
        if (farewell_by_ == Time::max()) {
            farewell_by_ = now + farewell_time;
        }
        if (!socket_.is_open() || is_connecting_ || now >= farewell_by_) {
            return false;
        }
        write();
        if (!is_blocked_ && !std::exchange(is_shut_, true)) {
            ::shutdown(socket_.get(), SHUT_WR);
        }
        return true;
    }

    Time next_time() const {
        Time next = std::min(protocol_.next_tick(), farewell_by_);
        if (is_connecting_) {
            next = std::min(next, connect_by_);
        } else if (!socket_.is_open()) {
            next = std::min(next, protocol_.dial_at());
        }
        return next;
    }

    void connect(std::unique_lock<std::mutex>& lock) {
        if (socket_.is_open() || protocol_.has_ended() || Clock::now() < protocol_.dial_at()) {
            return;
        }
        if (addresses_.empty()) {
            endpoint_ = router_.empty() ? find_router() : parse_endpoint(router_);
            resolve(lock);
        }
        const SocketAddress address = addresses_.back();
        addresses_.pop_back();
        is_connecting_ = true;
        connect_by_ = Clock::now() + connect_time;
        if (const int error = begin_connect(address, socket_); error != 0) {
            throw no_router(std::strerror(error));
        }
    }

    // Others can use the client while this thread waits for the name of the router's host.
    void resolve(std::unique_lock<std::mutex>& lock) {
        std::optional<JetwayError> failure;
        unlock(lock);
        try {
            addresses_ = endpoint_.resolve();
            std::reverse(addresses_.begin(), addresses_.end());
        } catch (const JetwayError& error) {
            failure = error;
        }
        lock.lock();
        if (failure) {
            throw JetwayError(*failure);
        }
    }

    JetwayError no_router(const std::string& why) const {
        if (is_replaced_mount(endpoint_.text())) {
            return JetwayError("no-router",
                               "no router at " + endpoint_.text() + ": " + replaced_mount);
        }
        return JetwayError("no-router",
                           "no router at " + endpoint_.text() + ": " + why +
                               ". Start one with `jetway run`, or name another in JETWAY_SOCKET");
    }

    void write() {
        if (!socket_.is_open() || is_connecting_ || is_broken_ || is_shut_) {
            return;
        }
        is_blocked_ = false;
        const Time now = Clock::now();
        while (true) {
            const auto [bytes, size] = protocol_.output(now);
            if (size == 0) {
                return;
            }
            const ssize_t count = write_some(socket_, bytes, size);
            if (count >= 0) {
                protocol_.written(static_cast<std::size_t>(count));
            } else if (errno == EAGAIN || errno == EWOULDBLOCK) {
                is_blocked_ = true;
                return;
            } else if (errno != EINTR) {
                is_broken_ = true;  // reading tells why: there may be a GOODBYE
                wake();
                return;
            }
        }
    }

    // Waits until something can be read or written, until another thread wakes this one, or until `next`.
    void wait(std::unique_lock<std::mutex>& lock, Time next) {
        const Time now = Clock::now();
        // An earlier time that was planned before stays. So most calls needn't wake this thread to tell it their
        // deadline.
        wakes_at_ = wakes_at_ > now ? std::min(wakes_at_, next) : next;
        const Time until = wakes_at_;
        awaits_room_ = is_blocked_;
        const bool writes = is_connecting_ || is_blocked_;
        const int events = (is_connecting_ ? 0 : POLLIN) | (writes ? POLLOUT : 0);
        std::array<pollfd, 2> both{pollfd{waker_.fd(), POLLIN, 0},
                                   pollfd{socket_.get(), static_cast<short>(events), 0}};

        unlock(lock);
        ::poll(both.data(), both.size(), milliseconds_until(until));
        const int happened = both[1].revents;
        ssize_t count = -1;
        int error = EAGAIN;
        if (!is_connecting_ && (happened & ~POLLOUT) != 0) {
            count = ::recv(socket_.get(), buffer_.data(), buffer_.size(), 0);
            error = errno;
        }
        lock.lock();

        if (both[0].revents != 0) {
            waker_.clear();
            is_woken_ = false;
        }
        if (is_connecting_) {
            finish_connect(happened != 0);
        } else if (count > 0 && !protocol_.has_ended()) {
            protocol_.received(buffer_.data(), static_cast<std::size_t>(count), Clock::now());
        } else if (count == 0) {
            throw JetwayError("link-lost", "the router closed the connection");
        } else if (count < 0 && error != EAGAIN && error != EWOULDBLOCK && error != EINTR) {
            throw JetwayError("link-lost", std::strerror(error));
        }
    }

    static int milliseconds_until(Time time) {
        if (time == Time::max()) {
            return -1;
        }
        const auto left = std::chrono::ceil<Duration>(time - Clock::now()).count();
        return static_cast<int>(std::clamp<Duration::rep>(left, 0, 60'000));
    }

    void finish_connect(bool has_ended) {
        if (!has_ended) {
            if (Clock::now() >= connect_by_) {
                throw no_router("it doesn't answer");
            }
            return;
        }
        if (const int error = connect_error(socket_); error != 0) {
            throw no_router(std::strerror(error));
        }
        is_connecting_ = false;
        addresses_.clear();
        protocol_.connected(Clock::now());
    }

    void close(const JetwayError& why) {
        const bool tries_next = is_connecting_ && !addresses_.empty();
        disconnect(socket_);
        is_connecting_ = is_blocked_ = is_broken_ = false;
        if (!tries_next) {
            protocol_.disconnected(why, Clock::now());
        }
    }

    std::mutex& mutex_;
    Protocol& protocol_;
    const std::string router_;
    const Owner owner_;
    std::thread thread_;
    std::thread::id thread_id_;
    std::condition_variable* to_notify_ = nullptr;
    Signal waker_;
    bool is_woken_ = false;
    std::vector<std::uint8_t> buffer_ = std::vector<std::uint8_t>(std::size_t{256} << 10U);

    Endpoint endpoint_;
    std::vector<SocketAddress> addresses_;  // to be tried, the next one last
    Descriptor socket_;
    bool is_connecting_ = false;
    bool is_blocked_ = false;   // the socket takes no more bytes now
    bool awaits_room_ = false;  // and the thread waits until it does
    bool is_broken_ = false;    // writing has failed
    bool is_shut_ = false;      // nothing follows the GOODBYE
    Time connect_by_{};
    Time farewell_by_ = Time::max();
    Time wakes_at_{};
};

}  // namespace jetway::detail
