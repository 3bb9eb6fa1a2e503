// The thread that reads and writes the connection to the router.
#pragma once

#include <pthread.h>
#include <signal.h>

#include <array>
#include <condition_variable>
#include <exception>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "jetway/detail/gate.h"
#include "jetway/detail/protocol.h"
#include "jetway/detail/ring.h"
#include "jetway/detail/socket.h"

namespace jetway::detail {

// Connects Protocol with a socket, and connects again when the connection breaks. No code of the program runs
// on its thread, so PINGs are answered whatever handlers do. To wake a thread costs more than a small call. So
// the program's threads write their own bytes, and one that has nothing to do but wait also reads.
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

    // Writes a message to the ring, if it needn't wait for anything. Otherwise it returns false.
    bool pass(Call& message) {
        const Bytes* head = ring_.is_open() && can_write() ? protocol_.head_to_pass(message) : nullptr;
        if (head == nullptr || !ring_.has_room(head->size() + message.rest.size())) {
            return false;
        }
        ring_.put(head->data(), head->size());
        ring_.put(message.rest.data(), message.rest.size());
        ring_.commit();
        protocol_.calls().passed(message);
        return true;
    }

    // Like `changed.wait_until()`, for which others must use notify_all() of this class.
    void await(std::unique_lock<std::mutex>& lock, std::condition_variable& changed, Time deadline) {
        if (stand_in_ != nullptr || !can_stand_in()) {
            deadline == Time::max() ? changed.wait(lock)
                                    : static_cast<void>(changed.wait_until(lock, deadline));
            return;
        }
        stand_in_ = &changed;
        gate_.set_shut(true);
        std::array<pollfd, 2> both{pollfd{recall_.fd(), POLLIN, 0}, pollfd{socket_.get(), POLLIN, 0}};
        lock.unlock();
        ::poll(both.data(), both.size(), milliseconds_until(deadline));
        lock.lock();
        stand_in_ = nullptr;
        if (std::exchange(is_recalled_, false)) {
            recall_.clear();
        }
        if (both[1].revents != 0 && can_stand_in()) {
            read_as_stand_in();
        }
        gate_.set_shut(false);
    }

    // True if the thread will write by that time, even without flush().
    bool writes_by(Time time) const { return wakes_at_ <= time; }

    // The wire's own thread notifies after it has unlocked the mutex, which the woken threads need at once.
    void notify_all(std::condition_variable& changed) {
        if (stand_in_ != &changed && std::this_thread::get_id() == thread_id_ &&
            (to_notify_ == nullptr || to_notify_ == &changed)) {
            to_notify_ = &changed;
        } else {
            notify_now(changed);
        }
    }

    // The same at once, for a condition variable that may be gone when the mutex is free.
    void notify_now(std::condition_variable& changed) {
        if (stand_in_ == &changed) {
            recall();
        }
        changed.notify_all();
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
                if (failure_) {
                    std::rethrow_exception(std::exchange(failure_, nullptr));
                }
                const Time now = Clock::now();
                protocol_.tick(now);
                connect(lock);
                write();
                const Time turn = owner_.turn(now);
                if (protocol_.has_ended() && !say_farewell(now)) {
                    break;
                }
                ring_.review(now);
                wait(lock, std::min(turn, next_time()));
            } catch (const JetwayError& error) {
                close(error);
            } catch (const std::exception& error) {  // such as std::bad_alloc
                close(JetwayError("link-lost", error.what()));
            }
        }
        hang_up();
        owner_.ended();
        thread_id_ = {};
        unlock(lock);
    }

    bool can_stand_in() const {
        return gate_.is_usable() && protocol_.is_up() && !is_reading_ && !failure_;
    }

    // Does the wire's turn, too. The wire's thread is woken only if it must change its plans.
    void read_as_stand_in() {
        try {
            take(read_some(socket_, buffer_->data(), buffer_->size()));
            const Time turn = owner_.turn(Clock::now());
            flush();
            if (protocol_.has_ended() || std::min(turn, next_time()) < wakes_at_) {
                wake();
            }
        } catch (const std::exception&) {
            failure_ = std::current_exception();
            wake();
        }
    }

    void recall() {
        if (stand_in_ != nullptr && !std::exchange(is_recalled_, true)) {
            recall_.raise();
        }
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
        Time next = std::min({protocol_.next_tick(), ring_.review_at(), farewell_by_});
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

    bool can_write() const {
        return socket_.is_open() && !is_connecting_ && !is_broken_ && !is_shut_;
    }

    void write() {
        if (!can_write()) {
            return;
        }
        is_blocked_ = false;
        const Time now = Clock::now();
        while (true) {
            const auto [bytes, size] = protocol_.output(now);
            if (size == 0) {
                return;
            }
            const ssize_t count =
                ring_.is_open() ? ring_.write(bytes, size) : write_some(socket_, bytes, size);
            if (count >= 0) {
                protocol_.written(static_cast<std::size_t>(count));
                if (!ring_.is_open() && ring_.is_wanted(now)) {
                    protocol_.ask_for_ring();
                }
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
        const bool awaits_bell = is_blocked_ && ring_.is_open();
        const bool writes = is_connecting_ || (is_blocked_ && !awaits_bell);
        const int readable = gate_.is_usable() ? gate_.fd() : is_connecting_ ? -1 : socket_.get();
        std::array<pollfd, 4> all{pollfd{waker_.fd(), POLLIN, 0}, pollfd{readable, POLLIN, 0},
                                  pollfd{writes ? socket_.get() : -1, POLLOUT, 0},
                                  pollfd{awaits_bell ? ring_.bell() : -1, POLLIN, 0}};
        gate_.set_shut(false);  // a signal handler may keep the stand-in from ever reading

        unlock(lock);
        ::poll(all.data(), all.size(), milliseconds_until(until));
        lock.lock();

        if (all[0].revents != 0) {
            waker_.clear();
            is_woken_ = false;
        }
        if (all[3].revents != 0 && !ring_.answer_bell()) {
            is_broken_ = true;
            is_blocked_ = false;
        }
        if (is_connecting_) {
            finish_connect(all[2].revents != 0);
        } else if (all[1].revents != 0 && !failure_) {
            is_reading_ = true;
            lock.unlock();
            Received received = read_some(socket_, buffer_->data(), buffer_->size());
            lock.lock();
            is_reading_ = false;
            take(std::move(received));
        }
    }

    void take(Received received) {
        const auto& [count, error, attached] = received;
        if (count > 0 && !protocol_.has_ended()) {
            const Time now = Clock::now();
            if (attached[1].is_open()) {
                ring_.open(attached[0], std::move(received.attached[1]), now);
            }
            protocol_.received(buffer_->data(), static_cast<std::size_t>(count), now);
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
        gate_.attach(socket_);
        protocol_.connected(Clock::now());
    }

    void hang_up() {
        recall();
        gate_.detach();
        ring_.close();
        disconnect(socket_);
    }

    void close(const JetwayError& why) {
        const bool tries_next = is_connecting_ && !addresses_.empty();
        hang_up();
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
    using Buffer = std::array<std::uint8_t, std::size_t{256} << 10U>;
    const std::unique_ptr<Buffer> buffer_{new Buffer};  // not zeroed, so unused pages cost nothing

    // The thread of the program that reads in place of the wire's waits for this.
    const std::condition_variable* stand_in_ = nullptr;
    Signal recall_;
    bool is_recalled_ = false;
    bool is_reading_ = false;     // the wire's thread, without the mutex
    std::exception_ptr failure_;  // of the stand-in's read. The wire's thread closes the connection
    Gate gate_;
    Ring ring_;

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
