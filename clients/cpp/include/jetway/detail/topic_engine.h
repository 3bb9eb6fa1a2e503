// The part of Engine that lets the program's threads use Topics, and wait for it.
#pragma once

#include <condition_variable>
#include <cstdlib>
#include <memory>
#include <type_traits>

#include "jetway/detail/wire.h"

namespace jetway::detail {

// The users of one subscription share this. The engine's mutex protects it.
struct SubscriptionState {
    std::uint32_t id = 0;
    std::uint64_t dropped = 0;
    std::condition_variable changed;
    std::function<void(const TopicMessage&)> callback;
    bool is_due = false;  // the callback is scheduled, or runs
};

class TopicEngine {
public:
    using State = std::shared_ptr<SubscriptionState>;

    // Only write_log() is called without the mutex.
    struct Owner {
        std::function<void(std::function<void()>)> add_due;
        std::function<void(const JetwayError&)> report;
        std::function<void()> write_log;
        std::function<bool()> has_log;
        std::function<void(const std::string&)> warn;
    };

    TopicEngine(std::mutex& mutex, Topics& topics, Wire& wire, Duration timeout, Owner owner)
        : mutex_(mutex),
          topics_(topics),
          wire_(wire),
          timeout_(timeout),
          owner_(std::move(owner)) {}

    // True in a child of fork(). Unlike getpid(), it costs no system call.
    bool is_foreign() const { return forks_ != forks_at_start_; }

    // Without `data`, it ends the value.
    void publish(std::string_view topic, const Value* data) {
        Lock lock = enter();
        if (!has_room()) {
            await_room(lock);
        }
        const bool was_idle = topics_.unsent() == 0;
        packed_.clear();
        if (data != nullptr) {
            Packer(packed_).value(*data);
        }
        const bool is_new =
            topics_.publish(topic, {reinterpret_cast<const char*>(packed_.data()), packed_.size()});
        if (is_new && topics_.is_flowing()) {
            const auto error = sync(lock, {{}, std::string(name_of_topic(topic))}, timeout_);
            if (error && !error->may_have_run) {
                throw JetwayError(*error);
            }
        } else if (!has_room()) {
            wire_.flush();
        } else if (was_idle && !is_polled_) {
            wire_.wake();
        }
        leave(lock);
    }

    void flush(Duration timeout) {
        Lock lock = enter();
        const auto error = sync(lock, {}, timeout);
        leave(lock);
        if (error) {
            throw JetwayError(*error);
        }
    }

    // A signal handler may have called exit() while its own thread has the mutex. The result then
    // has no lock.
    std::unique_lock<std::mutex> lock_at_exit() {
        constexpr int tries_max = 1'000;
        Lock lock(mutex_, std::defer_lock);
        for (int tries = 0; !is_foreign() && !lock.try_lock() && tries < tries_max; ++tries) {
            std::this_thread::sleep_for(poll_interval);
        }
        return lock;
    }

    void flush_at_exit() {
        Lock lock = lock_at_exit();
        if (lock) {
            wire_.flush();  // run() may have gathered answers
            wire_.wake();   // this thread may have been reading in its place
        }
        if (lock && topics_.published() > 0 && (topics_.is_flowing() || topics_.unsent() > 0)) {
            if (const auto error = sync(lock, {}, timeout_)) {
                owner_.report(*error);
            }
        }
    }

    State subscribe(const std::string& filter, const Subscribing& options,
                    std::function<void(const TopicMessage&)> callback) {
        check_topic(filter, true);
        State state = std::make_shared<SubscriptionState>();
        Lock lock = enter();
        const Time deadline = deadline_after(timeout_);
        turned_.wait_until(lock, deadline, [this] { return !topics_.is_starting(); });
        state->id =
            topics_.subscribe(filter, options, Clock::now(), [this, state] { notify(state); });
        if (auto error = options.wait_for_router
                             ? await_router(lock, state->id)
                             : sync(lock, {{}, {}, state->id},
                                    std::chrono::ceil<Duration>(deadline - Clock::now()))) {
            topics_.unsubscribe(state->id);
            wire_.flush();
            throw JetwayError(*error);
        }
        state->callback = std::move(callback);
        notify(state);
        return state;
    }

    std::optional<TopicMessage> next(SubscriptionState& state, Duration timeout) {
        Lock lock = enter();
        std::optional<TopicMessage> message = take(state);
        const Time deadline = message ? Time() : deadline_after(timeout);
        while (!message && topics_.has(state.id) && Clock::now() < deadline) {
            if (owner_.has_log()) {
                leave(lock);
                lock.lock();
            } else {
                state.changed.wait_until(lock, deadline);
            }
            message = take(state);
        }
        leave(lock);
        return message;
    }

    std::uint64_t dropped(const SubscriptionState& state) {
        const Lock lock = enter();
        return state.dropped;
    }
    bool is_open(const SubscriptionState& state) {
        const Lock lock = enter();
        return topics_.has(state.id);
    }
    void unsubscribe(const SubscriptionState& state) {
        const Lock lock = enter();
        topics_.unsubscribe(state.id);
        wire_.flush();
    }

    // The wire's thread calls it after it has written. To wake that thread costs as much as many
    // messages. So during a burst it comes back by itself, at the returned time.
    Time turn(Time now) {
        turned_.notify_all();
        const std::uint64_t before = std::exchange(published_at_turn_, topics_.published());
        is_polled_ = topics_.is_flowing() && published_at_turn_ - before >= burst_min;
        return is_polled_ ? now + poll_interval : Time::max();
    }

private:
    using Lock = std::unique_lock<std::mutex>;

    static constexpr Duration poll_interval = std::chrono::milliseconds(1);
    static constexpr std::uint64_t burst_min = 16;
    static constexpr int callbacks_per_task = 256;

    static Time deadline_after(Duration timeout) {
        return Clock::now() + std::min<Duration>(timeout, std::chrono::hours(24 * 365 * 100));
    }

    Lock enter() {
        if (is_foreign()) {
            throw foreign_client();
        }
        return Lock(mutex_);
    }
    void leave(Lock& lock) const {
        const bool has_log = owner_.has_log();
        lock.unlock();
        if (has_log) {
            owner_.write_log();
        }
    }

    bool has_room() const {
        return topics_.is_flowing() ? topics_.unsent() < Publisher::batch_bytes
                                    : !topics_.is_starting() || topics_.published() > 0;
    }
    void await_room(Lock& lock) {
        if (!turned_.wait_until(lock, deadline_after(timeout_), [this] { return has_room(); }) &&
            topics_.is_flowing()) {
            throw not_run(JetwayError("timeout", "the router takes no messages"));
        }
    }

    // The first message of a name doesn't wait for the next router.
    std::optional<JetwayError> sync(Lock& lock, Topics::Sync asked, Duration timeout) {
        const bool needs_router = asked.name.empty();
        bool is_done = false;
        std::optional<JetwayError> failure;
        asked.done = [&](const std::optional<JetwayError>& error) {
            is_done = true;
            failure = error;
        };
        const std::uint32_t id = topics_.sync(std::move(asked));
        wire_.flush();
        turned_.wait_until(lock, deadline_after(timeout),
                           [&] { return is_done || (!needs_router && !topics_.is_flowing()); });
        if (is_done) {
            return failure;
        }
        topics_.forget_sync(id);
        return JetwayError(topics_.is_flowing() ? "timeout" : "no-router",
                           "no router has confirmed it in time");
    }

    // Waits until a router has taken or refused the subscription, or the shutdown has ended it.
    std::optional<JetwayError> await_router(Lock& lock, std::uint32_t subscription) {
        struct Verdict {
            bool is_done = false;
            std::optional<JetwayError> error = JetwayError("closed", "the client has been closed");
        };
        const auto outcome = std::make_shared<Verdict>();  // the program's log function may throw
        const auto done = [outcome](const auto& error) { *outcome = {true, error}; };
        const std::uint32_t id = topics_.sync({done, {}, subscription});
        wire_.flush();
        while (!outcome->is_done && topics_.has(subscription)) {
            if (owner_.has_log()) {
                leave(lock);
                lock.lock();
            } else {
                turned_.wait(lock);
            }
        }
        topics_.forget_sync(id);
        return outcome->error;
    }

    std::optional<TopicMessage> take(const SubscriptionState& state) {
        while (true) {
            const bool had_output = topics_.has_control_output();
            const std::optional<PackedMessage> packed = topics_.next(state.id);
            if (!had_output && topics_.has_control_output()) {
                wire_.flush();
            }
            if (!packed) {
                return std::nullopt;
            }
            try {
                return unpack(*packed);
            } catch (const JetwayError& error) {
                owner_.report(JetwayError(
                    "bad-data",
                    "skipped a message of `" + std::string(packed->topic) + "`: " + error.message));
            }
        }
    }

    static TopicMessage unpack(const PackedMessage& packed) {
        Unpacker reader(reinterpret_cast<const std::uint8_t*>(packed.data.data()),
                        packed.data.size());
        TopicMessage message{std::string(packed.topic), packed.gone ? Value() : reader.value(),
                             std::string(packed.source), packed.missed, packed.gone};
        if (!reader.at_end()) {
            throw JetwayError("bad-data", "it has bytes after its value");
        }
        return message;
    }

    void notify(const State& state) {
        state->dropped = std::max(state->dropped, topics_.dropped(state->id));
        state->changed.notify_all();
        if (!topics_.has(state->id)) {
            turned_.notify_all();  // for await_router()
        }
        if (state->callback && topics_.has(state->id) && !std::exchange(state->is_due, true)) {
            schedule(state);
        }
    }
    void schedule(const State& state) {
        owner_.add_due([this, state] { deliver(state); });
    }

    // It gives way to the client's other work after some messages.
    void deliver(const State& state) {
        Lock lock(mutex_);
        std::optional<TopicMessage> message;
        for (int count = 0; count < callbacks_per_task; ++count) {
            try {
                message = take(*state);
            } catch (const JetwayError& error) {
                owner_.report(error);
                return topics_.unsubscribe(state->id);
            }
            if (!message) {
                state->is_due = false;
                return;
            }
            lock.unlock();
            try {
                state->callback(*message);
            } catch (...) {  // Engine logs it
                lock = enter();
                schedule(state);
                throw;
            }
            if (is_foreign()) {
                return;
            }
            lock.lock();
        }
        schedule(state);
    }

    std::mutex& mutex_;
    Topics& topics_;
    Wire& wire_;
    const Duration timeout_;
    const Owner owner_;
    const std::uint64_t& forks_ = ForkGuard::forks();
    const std::uint64_t forks_at_start_ = forks_;
    std::condition_variable turned_;
    Bytes packed_;
    std::uint64_t published_at_turn_ = 0;
    bool is_polled_ = false;
};

// exit() destroys no local Client, but its messages must leave. Call it under a ForkGuard.
inline void flush_at_exit(const std::shared_ptr<TopicEngine>& engine) {
    static auto& all = *new std::vector<std::weak_ptr<TopicEngine>>;
    [[maybe_unused]] static const int registered = std::atexit([] {
        const auto copy = [] {
            const ForkGuard guard;
            return all;
        }();
        for (const auto& one : copy) {
            if (const auto alive = one.lock()) {
                alive->flush_at_exit();
            }
        }
    });
    all.erase(std::remove_if(all.begin(), all.end(), [](const auto& one) { return one.expired(); }),
              all.end());
    all.push_back(engine);
}

}  // namespace jetway::detail
