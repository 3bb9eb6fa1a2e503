// TopicClient: a program that publishes numbered values, or has one subscription.
//
// It runs the topics of the C++ client library, so it reconnects as real programs do. Only the credit
// is its own: the library's window is so large that no queue of a router would fill.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "sim/world/world.h"

namespace jetway::sim {

class TopicClient final : public Actor {
public:
    static constexpr std::string_view secret_mark = "<no relay may read this>";

    struct Subscription {
        std::string filter;
        bool is_latest = false;
        bool is_direct = false;
        base::Duration pace{};  // how long the program takes for each frame
    };
    struct Message {
        std::string source{};
        std::string topic{};
        std::uint64_t number = 0;    // counts the topic's messages from 1; 0 if the data is damaged
        std::uint64_t sequence = 0;  // counts all messages of its publisher
        std::uint64_t epoch = 0;     // of its publisher, when it was published
        std::size_t padding = 0;
        std::optional<std::uint64_t> missed{};
        bool is_gone = false;
    };
    using Key = std::pair<std::string, std::string>;  // source, topic

    // It connects at once, and must outlive the world's run.
    TopicClient(World& world, HostId host);
    ~TopicClient() override;

    void join();
    void leave();  // forgets its values and its subscription
    void publish(const std::string& topic, std::size_t padding = 0);
    void end_value(const std::string& topic);
    void subscribe(Subscription subscription);
    void unsubscribe();
    // A frozen program gives no credit.
    void set_frozen(bool is_frozen);
    void send(base::ByteView body, envelope::Kind kind = envelope::Kind::topic);

    HostId host() const { return host_; }
    // Its library has written all messages, so that a real program's close() would not wait.
    bool is_flushed() const { return is_flushed_; }
    bool has_left() const { return has_left_; }
    bool is_subscribed() const { return subscription_.has_value(); }
    // Grows when a connection begins or ends, and with each refusal.
    std::uint64_t epoch() const { return epoch_; }
    // The last message that it has published of each topic.
    const std::map<std::string, Message>& values() const { return values_; }
    // The last message that its subscription has got of each key. `gone` only marks it.
    const std::map<Key, Message>& seen() const { return seen_; }

    void on_bytes(World& world, base::ByteView bytes) override;
    void on_closed(World& world) override;

    std::function<void(const Message&)> on_message;  // called before seen() changes
    bool is_secret = false;                          // its data contains secret_mark
    std::uint64_t dropped = 0;
    std::vector<std::string> errors;  // such as "ended forbidden"

private:
    struct Core;

    void flush();
    void on_topic(base::ByteView body);
    void on_messages(std::size_t body_bytes);
    void give_credit(std::uint64_t amount);

    World& world_;
    HostId host_;
    std::unique_ptr<Core> core_;
    envelope::FrameReader reader_{64U << 20U};
    bool has_left_ = false;
    bool is_flushed_ = false;
    base::Bytes session_;
    std::uint64_t epoch_ = 0;

    std::uint64_t sequence_ = 0;
    std::map<std::string, std::uint64_t> numbers_;
    std::map<std::string, Message> values_;

    std::optional<Subscription> subscription_;
    std::uint32_t id_ = 0;
    std::map<Key, Message> seen_;
    bool is_frozen_ = false;
    std::uint64_t owed_credit_ = 0;
};

}  // namespace jetway::sim
