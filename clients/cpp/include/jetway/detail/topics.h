// The client's side of topics, without any input or output (docs/protocol.md, "TOPIC").
#pragma once

#include "jetway/detail/publisher.h"
#include "jetway/detail/subscriber.h"

namespace jetway::detail {

// Keeps a client's messages and subscriptions over all reconnects. Protocol owns it, and its frames
// are part of Protocol::output(). It never waits. Its callbacks must not change it.
class Topics {
public:
    using Report = std::function<void(const JetwayError&)>;

    // Asks the router to confirm everything before it. Without a router, it waits for the next one.
    struct Sync {
        std::function<void(const std::optional<JetwayError>&)> done;
        std::string name = {};  // a refusal of this name goes to `done`, and isn't reported
        std::uint32_t subscription = 0;  // a refusal of this subscription goes to `done`, too
        std::optional<JetwayError> error = {};
    };

    explicit Topics(Report report) : report_(std::move(report)) {}

    // `data` is one packed value, or empty to end the value. Returns true if the topic's name is new.
    // Throws JetwayError.
    bool publish(std::string_view topic, std::string_view data) {
        check_usable();
        const bool is_new = publisher_.add(topic, data);
        if (!is_flowing()) {
            unreported_ += publisher_.trim();
        }
        return is_new;
    }
    // The bytes that wait for output(). While is_flowing(), the owner must bound them.
    std::size_t unsent() const { return publisher_.unsent(); }
    std::uint64_t published() const { return publisher_.count(); }
    bool is_flowing() const { return state_ == State::flowing; }
    bool is_starting() const { return state_ == State::starting; }
    bool has_control_output() const { return !control_.empty(); }

    std::uint32_t sync(Sync sync) {
        if (unusable_) {
            sync.done(unusable_);
            return 0;
        }
        waiting_syncs_.emplace(next_id(), std::move(sync));
        return last_id_;
    }
    void forget_sync(std::uint32_t id) {
        waiting_syncs_.erase(id);
        written_syncs_.erase(id);
    }

    // `changed` is called when next() may have news. Throws JetwayError.
    std::uint32_t subscribe(
        const std::string& filter, Subscribing options, Time now,
        std::function<void()> changed = [] {}) {
        check_topic(filter, true);
        check_usable();
        const std::uint32_t id = next_id();
        Entry entry{Subscriber(id, filter, options, now), std::move(changed)};
        if (is_flowing()) {
            publisher_.write_to(control_);  // it must not get earlier messages
            entry.subscriber.open(control_, max_frame_, now);
        }
        subscriptions_.emplace(id, std::move(entry));
        return id;
    }
    // Takes a message, or asks the router for one. Throws if the router has ended the subscription.
    std::optional<PackedMessage> next(std::uint32_t id) {
        const auto found = subscriptions_.find(id);
        return found != subscriptions_.end() ? found->second.subscriber.next(control_)
                                             : std::nullopt;
    }
    bool has(std::uint32_t id) const { return subscriptions_.count(id) != 0; }
    std::uint64_t dropped(std::uint32_t id) const {
        return has(id) ? subscriptions_.at(id).subscriber.dropped() : 0;
    }
    void unsubscribe(std::uint32_t id) {
        if (const auto node = subscriptions_.extract(id)) {
            if (node.mapped().subscriber.is_open()) {
                write_topic_frame(control_, {"unsubscribe", id});
            }
            node.mapped().changed();
        }
    }
    void unsubscribe_all() {
        while (!subscriptions_.empty()) {
            unsubscribe(subscriptions_.begin()->first);
        }
    }

    // For a client that closes. Returns true when the router has its messages, or took too long.
    bool finish(Time now, Time deadline) {
        if (!std::exchange(is_finishing_, true) && published() > 0 &&
            (is_flowing() || unsent() > 0)) {
            finish_by_ = deadline != Time::max() ? deadline : now + finish_timeout;
            sync({[this](const std::optional<JetwayError>&) { finish_by_ = Time::max(); }});
        }
        return finish_by_ == Time::max();
    }

    // --- For Protocol

    void tick(Time now) { finish_by_ = now >= finish_by_ ? Time::max() : finish_by_; }
    Time next_tick() const { return finish_by_; }

    void opened(std::size_t max_frame, Time now) {
        unusable_.reset();
        max_frame_ = max_frame;
        publisher_.restore(control_, max_frame, report_);
        state_ = State::held;
        resume(now);
    }
    void hold() { state_ = is_flowing() ? State::held : state_; }
    void resume(Time now) {
        if (state_ == State::held) {
            state_ = State::flowing;
            report_overflow();
            publisher_.write_to(control_);
            for (auto& [id, entry] : subscriptions_) {
                entry.subscriber.open(control_, max_frame_, now);
            }
        }
    }

    // `refusal` is set if the router doesn't want this client.
    void closed(const std::optional<JetwayError>& refusal) {
        state_ = State::away;
        unusable_.reset();
        control_.clear();
        for (auto& [id, entry] : subscriptions_) {
            entry.subscriber.disconnected();
        }
        for (auto& [id, sync] : std::exchange(written_syncs_, {})) {
            if (sync.subscription != 0) {
                waiting_syncs_.emplace(id, std::move(sync));
            } else {
                sync.done(sync.error.value_or(JetwayError(
                    "link-lost", "the connection broke before the router confirmed the messages")));
            }
        }
        if (refusal) {
            give_up(*refusal);
        }
    }

    void end(Bytes& output) {
        write_to(output);
        report_dropped(publisher_.drop_all(),
                       JetwayError("link-lost", "the client has ended without a router"));
        give_up(JetwayError("closed", "the client has been closed"));
        unsubscribe_all();
        control_.clear();
    }

    void write_to(Bytes& output) {
        if (!control_.empty()) {
            output.insert(output.end(), control_.begin(), control_.end());
            control_ = Bytes();
        }
        if (is_flowing()) {
            publisher_.write_to(output);
            for (const auto& [id, sync] : waiting_syncs_) {
                write_topic_frame(output, {"sync", id});
            }
            written_syncs_.merge(waiting_syncs_);
        }
    }

    void received(Bytes body) {
        Unpacker reader(body);
        const Value verb = reader.array() > 0 ? reader.value() : Value();
        if (verb == "synced") {
            if (const auto node = written_syncs_.extract(reader.value().as<std::uint32_t>())) {
                node.mapped().done(node.mapped().error);
            }
        } else if (verb == "taken") {
            publisher_.confirm(reader.value().as<std::uint64_t>());
        } else if (verb == "refused") {
            const std::string name(reader.view());
            refused(name, read_error(reader));
        } else if (verb == "messages" || verb == "ended" || verb == "warning") {
            const auto found = subscriptions_.find(reader.value().as<std::uint32_t>());
            if (found == subscriptions_.end()) {
                return;
            }
            if (verb == "messages") {
                found->second.subscriber.put(std::move(body), reader);
            } else if (verb == "ended") {
                ended(found->first, read_error(reader));
            } else {
                report_(read_error(reader));
            }
            found->second.changed();
        }
    }

private:
    enum class State { starting, away, held, flowing };
    struct Entry {
        Subscriber subscriber;
        std::function<void()> changed;
    };

    static constexpr Duration finish_timeout = std::chrono::seconds(5);

    static JetwayError read_error(Unpacker& reader) {
        const std::string code(reader.view());
        return not_run(JetwayError(code, std::string(reader.view())));
    }

    std::uint32_t next_id() {
        do {
            ++last_id_;
        } while (last_id_ == 0 || has(last_id_));
        return last_id_;
    }

    void check_usable() const {
        if (unusable_) {
            throw JetwayError(*unusable_);
        }
    }

    void refused(const std::string& name, const JetwayError& why) {
        if (why.code != "too-large") {  // that refuses one message, and not its name
            publisher_.forget(name);
        }
        bool is_awaited = false;
        for (auto& [id, sync] : written_syncs_) {
            if (sync.name == name) {
                sync.error = why;
                is_awaited = true;
            }
        }
        if (!is_awaited) {
            report_(why);
        }
    }

    void ended(std::uint32_t subscription, const JetwayError& why) {
        subscriptions_.at(subscription).subscriber.fail(why);
        for (auto& [id, sync] : written_syncs_) {
            if (sync.subscription == subscription) {
                sync.error = why;
            }
        }
    }

    void report_overflow() {
        report_dropped(std::exchange(unreported_, 0),
                       JetwayError("overloaded", "more than 8 MiB waited for a router"));
    }
    void report_dropped(std::uint64_t count, const JetwayError& why) const {
        if (count > 0) {
            report_(
                not_run(JetwayError(why.code, "dropped " + std::to_string(count) +
                                                  " of the published messages: " + why.message)));
        }
    }

    void give_up(const JetwayError& why) {
        state_ = State::away;
        unusable_ = not_run(why);
        report_overflow();
        report_dropped(publisher_.drop_all(), why);
        waiting_syncs_.merge(written_syncs_);
        for (const auto& [id, sync] : std::exchange(waiting_syncs_, {})) {
            sync.done(why);
        }
    }

    const Report report_;
    State state_ = State::starting;
    std::optional<JetwayError> unusable_;
    std::size_t max_frame_ = 0;
    Publisher publisher_;
    std::uint64_t unreported_ = 0;  // dropped messages
    std::map<std::uint32_t, Entry> subscriptions_;
    std::map<std::uint32_t, Sync> waiting_syncs_;
    std::map<std::uint32_t, Sync> written_syncs_;
    std::uint32_t last_id_ = 0;
    Bytes control_;  // frames that go before the unsent messages
    bool is_finishing_ = false;
    Time finish_by_ = Time::max();
};

}  // namespace jetway::detail
