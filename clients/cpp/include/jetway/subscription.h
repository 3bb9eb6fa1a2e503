// A subscription to topics.
#pragma once

#include <memory>
#include <optional>
#include <utility>

#include "jetway/envelope.h"
#include "jetway/topic_message.h"

namespace jetway {

namespace detail {

class TopicEngine;
struct SubscriptionState;

template <class Function>
using IfTopicCallback = std::enable_if_t<std::is_invocable_v<Function&, const TopicMessage&>>;

}  // namespace detail

// Gives its messages to a `for` loop, or to next(). It lasts over all reconnects, until it or its
// client is closed. The destructor closes it. Any thread may use it.
class Subscription {
public:
    // For the library.
    Subscription(std::shared_ptr<detail::TopicEngine> engine,
                 std::shared_ptr<detail::SubscriptionState> state)
        : engine_(std::move(engine)), state_(std::move(state)) {}
    Subscription(Subscription&&) = default;
    Subscription& operator=(Subscription&& other) noexcept {
        Subscription old(std::move(other));
        engine_.swap(old.engine_);
        state_.swap(old.state_);
        return *this;
    }
    ~Subscription() { close(); }

    // Waits for the next message. Returns nothing after `timeout`, or if the subscription is closed.
    // Throws JetwayError, such as `forbidden`, if the router has ended it.
    std::optional<TopicMessage> next(Duration timeout = Duration::max());

    // How many of its messages full queues have dropped, over all topics.
    std::uint64_t dropped() const;

    // Ends the subscription, and wakes the threads that wait in next().
    void close();

    // True after close(), and once the client's shutdown has begun.
    bool is_closed() const;

private:
    struct Iterator {
        TopicMessage& operator*() { return *message; }
        void operator++() { message = subscription->next(); }
        bool operator!=(std::nullptr_t) const { return message.has_value(); }

        Subscription* subscription;
        std::optional<TopicMessage> message;
    };

    friend Iterator begin(Subscription& subscription) {
        return {&subscription, subscription.next()};
    }
    friend std::nullptr_t end(Subscription&) { return nullptr; }

    std::shared_ptr<detail::TopicEngine> engine_;
    std::shared_ptr<detail::SubscriptionState> state_;
};

}  // namespace jetway

// In the header-only form, the methods of Subscription come with those of Client.
#include "jetway/client.h"
