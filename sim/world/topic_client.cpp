#include "sim/world/topic_client.h"

#include <jetway/detail/topics.h>

#include <utility>

#include "base/ensure.h"
#include "envelope/cursor.h"
#include "envelope/hello.h"
#include "envelope/packer.h"

namespace jetway::sim {

namespace {

constexpr std::uint64_t credit_window = 16'384;

std::string filler_of(const TopicClient::Message& message) {
    std::string filler(message.padding, static_cast<char>('a' + message.sequence % 26));
    return filler;
}

std::string_view read_verb(envelope::Cursor& cursor) {
    std::uint32_t size = 0;
    std::string_view verb;
    ensure(cursor.read_array(size) && cursor.read_text(verb), "a TOPIC frame has a verb");
    return verb;
}

bool read_value(base::ByteView data, TopicClient::Message& message) {
    envelope::Cursor cursor(data);
    std::uint32_t size = 0;
    std::string_view topic;
    std::string_view filler;
    const bool is_whole = cursor.read_array(size) && cursor.read_text(topic) &&
                          cursor.read_unsigned(message.number) &&
                          cursor.read_unsigned(message.sequence) &&
                          cursor.read_unsigned(message.epoch) && cursor.skip() &&
                          cursor.read_text(filler) && cursor.at_end();
    message.padding = filler.size();
    return is_whole && topic == message.topic && filler == filler_of(message);
}

}  // namespace

struct TopicClient::Core {
    detail::Topics topics{[](const JetwayError& /*see on_topic()*/) {}};
};

TopicClient::TopicClient(World& world, HostId host)
    : world_(world), host_(host), core_(std::make_unique<Core>()) {
    join();
}

TopicClient::~TopicClient() = default;

void TopicClient::join() {
    has_left_ = false;
    if (connection != 0) {
        return;
    }
    reader_ = envelope::FrameReader(64U << 20U);
    if (world_.connect(host_, router::Entry::local_listener, *this) == 0) {
        return on_closed(world_);
    }
    envelope::Hello hello;
    hello.protocol = {envelope::protocol_version};
    hello.topics = hello.calls = hello.backlog = hello.flows = true;
    if (session_.empty()) {
        session_.assign(16, 't');
        base::write_be(session_.data(), static_cast<std::uint64_t>(connection));
    }
    hello.session = session_;
    base::Bytes body;
    envelope::append_hello(body, hello);
    send(body, envelope::Kind::hello);
}

void TopicClient::leave() {
    has_left_ = true;
    is_flushed_ = false;
    ++epoch_;
    core_ = std::make_unique<Core>();
    session_.clear();
    values_.clear();
    subscription_.reset();
    world_.hang_up(*this);
}

void TopicClient::on_closed(World& /*world*/) {
    ++epoch_;
    is_flushed_ = false;
    core_->topics.closed({});
    world_.at(world_.now() + std::chrono::milliseconds(200), [this] {
        if (!has_left_ && !world_.host(host_).is_gone) {
            join();
        }
    });
}

void TopicClient::send(base::ByteView body, envelope::Kind kind) {
    if (connection != 0) {
        base::Bytes frame;
        envelope::append_frame(frame, {.kind = kind, .pin = {}}, body);
        world_.send(*this, std::move(frame));
    }
}

void TopicClient::publish(const std::string& topic, std::size_t padding) {
    const Message& message =
        values_[topic] = {.number = ++numbers_[topic], .sequence = ++sequence_, .padding = padding};
    base::Bytes data;
    envelope::Packer value(data);
    value.array(6).text(topic).number(message.number).number(message.sequence).number(epoch_);
    value.text(is_secret ? secret_mark : "").text(filler_of(message));
    core_->topics.publish(topic, base::as_text(data));
    flush();
}

void TopicClient::end_value(const std::string& topic) {
    values_.erase(topic);
    core_->topics.publish(topic, {});
    flush();
}

void TopicClient::subscribe(Subscription subscription) {
    unsubscribe();
    id_ = core_->topics.subscribe(
        subscription.filter, {.latest = subscription.is_latest, .direct = subscription.is_direct},
        detail::Time(world_.now().time_since_epoch()));
    subscription_ = std::move(subscription);
    seen_.clear();
    dropped = 0;
    flush();
}

void TopicClient::unsubscribe() {
    core_->topics.unsubscribe(id_);
    subscription_.reset();
    flush();
}

void TopicClient::flush() {
    base::Bytes output;
    core_->topics.write_to(output);
    envelope::FrameReader(64U << 20U).feed(output, nullptr, [this](const envelope::Frame& frame) {
        envelope::Cursor cursor(frame.body);
        const std::string_view verb = read_verb(cursor);
        if (verb != "credit") {
            send(frame.body);
        }
        if (verb == "subscribe" && subscription_) {
            owed_credit_ = 0;
            give_credit(subscription_->is_latest ? 1 : credit_window);
        }
        return true;
    });
}

void TopicClient::set_frozen(bool is_frozen) {
    is_frozen_ = is_frozen;
    give_credit(0);
}

void TopicClient::give_credit(std::uint64_t amount) {
    owed_credit_ += amount;
    if (owed_credit_ > 0 && !is_frozen_ && subscription_) {
        base::Bytes body;
        envelope::Packer(body).array(3).text("credit").number(id_).number(owed_credit_);
        owed_credit_ = 0;
        send(body);
    }
}

void TopicClient::on_bytes(World& /*world*/, base::ByteView bytes) {
    reader_.feed(bytes, nullptr, [this](const envelope::Frame& frame) {
        if (frame.kind == envelope::Kind::hello) {
            ++epoch_;
            is_flushed_ = true;
            core_->topics.opened(world_.host(host_).options.terminal.max_frame,
                                 detail::Time(world_.now().time_since_epoch()));
            flush();
        } else if (frame.kind == envelope::Kind::ping) {
            send(frame.body, envelope::Kind::pong);
        } else if (frame.kind == envelope::Kind::hold) {
            is_flushed_ = false;
            core_->topics.hold();  // it sends no envelopes, so its router must be stopping
        } else if (frame.kind == envelope::Kind::topic) {
            on_topic(frame.body);
        }
        return true;
    });
}

void TopicClient::on_topic(base::ByteView body) {
    core_->topics.received({body.begin(), body.end()});
    envelope::Cursor cursor(body);
    const std::string_view verb = read_verb(cursor);
    if (verb == "taken") {
        return;
    }
    std::uint64_t id = 0;
    if (std::string_view name; verb == "refused" && cursor.read_text(name)) {
        ++epoch_;
        std::erase_if(values_, [name](const auto& value) {
            return value.first.substr(0, value.first.find('/')) == name;
        });
    } else if (cursor.read_unsigned(id) && id == id_ && verb == "ended") {
        unsubscribe();
    }
    if (std::string_view code; verb != "messages" && cursor.read_text(code)) {
        errors.push_back(std::string(verb).append(" ").append(code));
        world_.story("a client of topics at " + world_.host(host_).name + ": " + errors.back());
    } else if (id == id_) {
        on_messages(body.size());
    }
}

void TopicClient::on_messages(std::size_t body_bytes) {
    dropped = core_->topics.dropped(id_);
    std::size_t count = 0;
    while (const std::optional<detail::PackedMessage> packed = core_->topics.next(id_)) {
        ++count;
        Message message{.source = std::string(packed->source),
                        .topic = std::string(packed->topic),
                        .missed = packed->missed,
                        .is_gone = packed->gone};
        if (!read_value(base::as_bytes(packed->data), message)) {
            message.number = 0;
        }
        if (on_message) {
            on_message(message);
        }
        Message& last = seen_[{message.source, message.topic}];
        if (message.is_gone) {
            last.is_gone = true;
        } else {
            last = std::move(message);
        }
    }
    if (subscription_) {
        const std::size_t used = subscription_->is_latest ? count : body_bytes;
        world_.at(world_.now() + subscription_->pace, [this, id = id_, epoch = epoch_, used] {
            give_credit(id == id_ && epoch == epoch_ ? used : 0);
        });
    }
}

}  // namespace jetway::sim
