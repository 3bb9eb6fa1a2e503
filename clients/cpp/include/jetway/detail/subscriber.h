// One subscription: its buffered messages, its credit, and where it continues after a reconnect.
#pragma once

#include <deque>
#include <map>
#include <set>

#include "jetway/detail/call.h"
#include "jetway/topic_message.h"

namespace jetway::detail {

// Its views are valid until the subscription's next message is taken, or it is unsubscribed.
struct PackedMessage {
    std::string_view topic;
    std::string_view data;  // one msgpack value, which nobody has checked
    std::string_view source;
    std::optional<std::uint64_t> missed;
    bool gone = false;
};

inline void write_topic_frame(Bytes& output, Value::Array body) {
    write_frame(output, FrameKind::topic, pack(Value(std::move(body))));
}

class Subscriber {
public:
    Subscriber(std::uint32_t id, std::string filter, Subscribing options, Time now)
        : id_(id), filter_(std::move(filter)), options_(options), began_(now) {}

    // Subscribes, unless this connection has the subscription already.
    void open(Bytes& output, std::size_t max_frame, Time now) {
        if (error_ || std::exchange(is_open_, true)) {
            return;
        }
        Value::Map options{
            {"latest", options_.latest}, {"direct", options_.direct}, {"rounds", true}};
        if (now > began_) {
            options.emplace_back("ageMs", std::chrono::ceil<Duration>(now - began_).count());
            options.emplace_back("after", positions_);
        }
        if (!shown_.empty() && shown_bytes_ <= max_frame / 2) {
            std::map<std::string, Value::Array> shown;
            for (const auto& [source, topic] : shown_) {
                shown[source].emplace_back(topic);
            }
            options.emplace_back("shown", shown);
        }
        write_topic_frame(output, {"subscribe", id_, filter_, std::move(options)});
        credit_ = 0;
        give_credit(output);
    }
    bool is_open() const { return is_open_; }
    void disconnected() { is_open_ = false; }
    void fail(const JetwayError& why) {
        is_open_ = false;
        error_ = error_.value_or(why);
    }

    // Takes a `messages` frame. `reader` stands after the id.
    void put(Bytes body, Unpacker reader) {
        Delivery delivery{std::move(body), {}};
        const std::string_view source = reader.view();
        Value position = reader.value();
        dropped_ += reader.value().as<std::uint64_t>();
        std::uint64_t left = reader.array();
        delivery.messages.reserve(static_cast<std::size_t>(std::min(left, reserved_max)));
        for (; left > 0; --left) {
            read_message(reader, source, delivery.messages.emplace_back());
        }
        if (!position.is_nil()) {
            if (positions_.size() >= sources_max && positions_.count(std::string(source)) == 0) {
                positions_.erase(positions_.begin());
            }
            positions_[std::string(source)] = std::move(position);
        }
        credit_ -= cost_of(delivery);
        if (!delivery.messages.empty()) {
            is_asking_ = false;
            buffered_ += cost_of(delivery);
            deliveries_.push_back(std::move(delivery));
        }
    }

    // Throws the error that has ended the subscription, after the buffered messages.
    std::optional<PackedMessage> next(Bytes& output) {
        if (taken_ == current_.messages.size()) {
            if (deliveries_.empty() && error_) {
                throw JetwayError(*error_);
            }
            if (deliveries_.empty()) {
                is_asking_ = true;
                give_credit(output);
                return std::nullopt;
            }
            current_ = std::move(deliveries_.front());
            deliveries_.pop_front();
            taken_ = 0;
        }
        if (++taken_ == current_.messages.size()) {
            buffered_ -= cost_of(current_);
            give_credit(output);
        }
        return current_.messages[taken_ - 1];
    }

    std::uint64_t dropped() const { return dropped_; }

private:
    static constexpr std::int64_t window_bytes = std::int64_t{1} << 20U;
    static constexpr std::size_t shown_bytes_max = 1'000'000;
    static constexpr std::size_t shown_overhead = 8;
    static constexpr std::uint64_t reserved_max = 1'024;
    static constexpr std::size_t sources_max = 16'384;

    struct Delivery {
        Bytes body;
        std::vector<PackedMessage> messages;
    };

    std::int64_t cost_of(const Delivery& delivery) const {
        return static_cast<std::int64_t>(options_.latest ? delivery.messages.size()
                                                         : delivery.body.size());
    }

    void give_credit(Bytes& output) {
        const std::int64_t window =
            options_.latest ? std::int64_t{1} + options_.ahead : window_bytes;
        const std::int64_t room = window - credit_ - buffered_;
        if (is_open_ && (options_.latest ? is_asking_ && room > 0 : room >= window / 4)) {
            credit_ += room;
            write_topic_frame(output, {"credit", id_, room});
        }
    }

    void read_message(Unpacker& reader, std::string_view source, PackedMessage& message) {
        std::uint64_t fields = reader.array();
        message.source = source;
        message.topic = reader.view();
        if (!reader.take_nil()) {
            message.missed = reader.natural();
        }
        message.gone = reader.take_nil();
        message.data = message.gone ? std::string_view() : reader.view();
        for (; fields > 3; --fields) {
            reader.skip();
        }
        if (options_.latest) {
            note_shown(message);
        }
    }

    void note_shown(const PackedMessage& message) {
        std::pair<std::string, std::string> key(message.source, message.topic);
        const std::size_t size = key.first.size() + key.second.size() + shown_overhead;
        if (message.gone) {
            shown_bytes_ -= size * shown_.erase(key);
        } else if (shown_bytes_ + size <= shown_bytes_max && shown_.insert(std::move(key)).second) {
            shown_bytes_ += size;
        }
    }

    std::uint32_t id_;
    std::string filter_;
    Subscribing options_;
    Time began_;
    bool is_open_ = false;
    bool is_asking_ = false;  // the program has asked for a message, and none has come
    std::optional<JetwayError> error_;

    std::deque<Delivery> deliveries_;
    Delivery current_;
    std::size_t taken_ = 0;      // messages of `current_`
    std::int64_t credit_ = 0;    // that the router has left
    std::int64_t buffered_ = 0;  // in the unit of the credit
    std::uint64_t dropped_ = 0;

    std::map<std::string, Value> positions_;               // by source
    std::set<std::pair<std::string, std::string>> shown_;  // source and topic
    std::size_t shown_bytes_ = 0;
};

}  // namespace jetway::detail
