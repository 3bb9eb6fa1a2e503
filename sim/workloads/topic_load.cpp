#include "sim/workloads/topic_load.h"

#include <algorithm>

#include "router/topics/report.h"

namespace jetway::sim {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr std::size_t little_topic_memory = 65'536;  // the least that limits.topics allows
constexpr std::size_t expiry_machines_max = 6;       // with more, a log's minute takes too long

// Each part after the name has one character, so this needs none of the router's code.
bool filter_covers(std::string_view filter, std::string_view topic) {
    return filter.ends_with("**") ? topic.starts_with(filter.substr(0, filter.size() - 2))
                                  : std::ranges::equal(filter, topic, [](char a, char b) {
                                        return a == '*' || a == b;
                                    });
}

}  // namespace

TopicLoad::TopicLoad(Stage& stage, std::uint64_t seed)
    : stage_(stage), world_(stage.world), random_(seed), has_little_memory_(random_.below(4) == 0) {
    for (HostId host = 0; host < world_.hosts() && has_little_memory_; ++host) {
        if (random_.below(2) == 0) {
            world_.host(host).options.topic_memory = little_topic_memory;
            world_.story(stage_.name(host) + " has little memory for topics");
        }
    }
    std::map<HostId, int> counts;
    for (std::uint64_t left = 2 + random_.below(3); left > 0; --left) {
        const HostId host = stage_.any_host(random_);
        Publisher& publisher = publishers_.emplace_back(world_, host);
        publisher.name =
            random_.below(3) == 0 ? service_name::protected_stream : service_name::open_topic;
        publisher.client.is_secret =
            stage_.plan.access.is_secret(publisher.name, stage_.name(host));
        const std::string own = std::to_string(counts[host]++);
        for (const char* key : {"/a/", "/b/", "/c/", "/d/"}) {
            publisher.topics.push_back(std::string(publisher.name).append(key).append(own));
        }
    }
    for (std::uint64_t left = 4 + random_.below(5); left > 0; --left) {
        Subscriber& subscriber = subscribers_.emplace_back(world_, stage_.any_host(random_));
        subscriber.client.on_message = [this, &subscriber](const Message& message) {
            on_message(subscriber, message);
        };
    }
}

std::string TopicLoad::describe(const Subscriber& subscriber) const {
    return std::string("the ") + (subscriber.wanted.is_direct ? "direct " : "") + "subscriber of " +
           (subscriber.wanted.is_latest ? "the latest " : "") + subscriber.wanted.filter + " at " +
           stage_.name(subscriber.client.host());
}

void TopicLoad::subscribe(Subscriber& subscriber) {
    static constexpr std::array filters = {"/**", "/**", "/**", "/*/0", "/a/*", "/b/**", "/a/0"};
    const std::string& name = publishers_[random_.below(publishers_.size())].name;
    subscriber.wanted = {.filter = name + filters[random_.below(filters.size())],
                         .is_latest = random_.below(2) == 0,
                         .is_direct = random_.below(6) == 0,
                         .pace = milliseconds(random_.below(3) == 0 ? random_.below(300) : 0)};
    subscriber.since = world_.now();
    subscriber.sequences.clear();
    world_.story(describe(subscriber) + " begins");
    subscriber.client.subscribe(subscriber.wanted);
}

void TopicLoad::begin(const Period& period) {
    stage_.timeline.note_use(Work::topics, world_.now(), period.until);
    for (Subscriber& subscriber : subscribers_) {
        if (!subscriber.client.is_subscribed()) {
            subscribe(subscriber);
        }
    }
    for (Publisher& publisher : publishers_) {
        publisher.client.join();
        for (std::uint64_t left = random_.below(period.is_calm ? 5 : 30); left > 0; --left) {
            world_.at(stage_.any_time(random_, period.until),
                      [this, &publisher] { publish_burst(publisher); });
        }
    }
    for (std::uint64_t left = 1 + random_.below(period.is_calm ? 3 : 10); left > 0; --left) {
        world_.at(stage_.any_time(random_, period.until),
                  [this, until = period.until] { disturb(until); });
    }
}

void TopicLoad::publish_burst(Publisher& publisher) {
    for (auto left = 1 + random_.below(6); left > 0 && !publisher.client.has_left(); --left) {
        const std::string& topic = publisher.topics[random_.below(publisher.topics.size())];
        const std::uint64_t large = has_little_memory_ ? 20'000 : 5'000;
        publisher.client.publish(topic, random_.below(random_.below(8) == 0 ? large : 100));
        world_.story(stage_.name(publisher.client.host()) + " publishes " + topic + " " +
                     std::to_string(publisher.client.values().at(topic).number));
    }
}

void TopicLoad::disturb(base::Instant until) {
    check_routers();
    Subscriber& subscriber = subscribers_[random_.below(subscribers_.size())];
    Publisher& publisher = publishers_[random_.below(publishers_.size())];
    const std::uint64_t kind = random_.below(9);
    if (kind < 2) {
        subscribe(subscriber);
    } else if (kind < 5) {
        world_.story(describe(subscriber) + " freezes");
        subscriber.was_frozen = true;
        subscriber.client.set_frozen(true);
        world_.at(kind == 2 ? until : stage_.any_time(random_, until),
                  [&subscriber] { subscriber.client.set_frozen(false); });
    } else if (kind < 8) {
        world_.story("the connection of the publisher of " + publisher.topics.front() + " at " +
                     stage_.name(publisher.client.host()) + " breaks");
        publish_burst(publisher);
        world_.reset(publisher.client);
        publish_burst(publisher);
    } else if (publisher.client.is_flushed()) {
        publish_burst(publisher);
        world_.story("the publisher of " + publisher.topics.front() + " at " +
                     stage_.name(publisher.client.host()) + " leaves");
        for (const auto& [topic, value] : publisher.client.values()) {
            publisher.left_after = std::max(publisher.left_after, value.sequence);
        }
        publisher.client.leave();
    }
}

void TopicLoad::on_message(Subscriber& subscriber, const Message& message) {
    const auto text = [&] {
        return describe(subscriber) + " gets " + message.topic + " " +
               (message.is_gone ? "gone" : std::to_string(message.number)) + " from " +
               message.source + " with missed " +
               (message.missed ? std::to_string(*message.missed) : "unknown");
    };
    if (stage_.checker.tracing()) {
        world_.story(text());
    }
    const auto publisher = std::ranges::find_if(publishers_, [&](const Publisher& one) {
        return stage_.name(one.client.host()) == message.source &&
               std::ranges::count(one.topics, message.topic) > 0;
    });
    if (publisher == publishers_.end() || (message.number == 0 && !message.is_gone) ||
        !filter_covers(subscriber.wanted.filter, message.topic)) {
        return stage_.judge.fail_safety_unless_corrupted(text() + ", which is damaged or unwanted");
    }
    stage_.note_served(publisher->name, subscriber.client.host(), publisher->client.host());
    if (const std::string wrong = wrong_with_order(subscriber, *publisher, message);
        !wrong.empty()) {
        stage_.judge.fail_safety_unless_corrupted("at " + seconds_text(world_.now()) + ": " +
                                                  text() + ", " + wrong);
    }
}

std::string TopicLoad::wrong_with_order(Subscriber& subscriber, const Publisher& publisher,
                                        const Message& message) const {
    const TopicClient& client = subscriber.client;
    const bool is_latest = subscriber.wanted.is_latest;
    const TopicClient::Key key{message.source, message.topic};
    const auto found = client.seen().find(key);
    if (message.is_gone) {
        // A value can be evicted before it is sent.
        const bool has_value = found != client.seen().end() && !found->second.is_gone;
        return is_latest && (has_value || client.dropped > 0) ? "" : "but it has no such value";
    }
    const bool has_reconnected =
        std::exchange(subscriber.epochs[key], client.epoch()) != client.epoch();
    if (!is_latest &&
        std::exchange(subscriber.sequences[&publisher], message.sequence) >= message.sequence) {
        return "which is repeated or was overtaken";
    }
    if (found == client.seen().end()) {
        return message.missed.value_or(0) < message.number ? "" : "but there were fewer";
    }
    const Message& last = found->second;
    std::string after = "after " + std::to_string(last.number);
    const bool has_waited = subscriber.was_frozen || subscriber.wanted.pace > base::Duration{};
    const bool is_same_epoch = last.epoch == publisher.client.epoch();
    if (message.number <= last.number) {
        // A value that returns after an outage replaces its `gone`, if that still waits in a queue.
        const bool has_returned = !message.missed && has_waited &&
                                  !stage_.timeline.during(subscriber.since, world_.now()).empty();
        const bool may_repeat = last.is_gone || has_returned || has_reconnected || !is_same_epoch;
        return message.number == last.number && may_repeat ? "" : after;
    }
    // A value that was gone begins anew. No router counts the messages that it has refused.
    const std::uint64_t gap = message.number - last.number - 1;
    if (last.is_gone || (!is_same_epoch && !publisher.client.errors.empty())) {
        return {};
    }
    if (message.missed.value_or(gap) != gap) {
        return after;
    }
    // A broken connection of the publisher is no excuse.
    const bool is_undisturbed = last.sequence > publisher.left_after &&
                                publisher.client.errors.empty() && !has_little_memory_ &&
                                client.dropped == 0 &&
                                !stage_.timeline.is_starting(subscriber.since) &&
                                stage_.timeline.during(subscriber.since, world_.now()).empty();
    return is_undisturbed && (!message.missed || (gap > 0 && !is_latest))
               ? after + ", although nothing has failed"
               : "";
}

void TopicLoad::check_routers() {
    for (HostId host = 0; host < world_.hosts(); ++host) {
        if (!world_.host(host).router) {
            continue;
        }
        const router::topics::Report report = world_.host(host).router->topics().report();
        std::uint64_t waiting = 0;
        bool is_negative = false;
        for (const auto& receiver : report.receivers) {
            waiting += receiver.counts.waiting();
            is_negative = is_negative || receiver.counts.waiting() > receiver.counts.entered;
        }
        if (is_negative || waiting != report.counters.queues.waiting()) {
            stage_.judge.fail_safety(stage_.name(host) +
                                     ": messages of topics are unaccounted for");
        }
        for (const auto& want : report.wants) {
            const std::string name = want.filter.substr(0, want.filter.find('/'));
            if (stage_.plan.access.is_secret(name, stage_.name(host)) && !want.via.empty() &&
                (want.via != want.source || !want.is_protected)) {
                stage_.judge.fail_safety(stage_.name(host) + " shares a feed of the protected " +
                                         name);
            }
        }
    }
}

std::string TopicLoad::why_stale(const Subscriber& subscriber, const Publisher& publisher) const {
    const Host& source = world_.host(publisher.client.host());
    const Host& own = world_.host(subscriber.client.host());
    if (own.is_gone || !subscriber.client.is_subscribed() ||
        !stage_.plan.access.promises(publisher.name, own.name, source.name)) {
        return {};
    }
    const auto has_evicted = [this] {
        for (HostId host = 0; host < world_.hosts() && has_little_memory_; ++host) {
            const router::Router* router = world_.host(host).router.get();
            if (router != nullptr && router->topics().report().counters.evicted > 0) {
                return true;
            }
        }
        return false;
    };
    for (const std::string& topic : publisher.topics) {
        const auto value = publisher.client.values().find(topic);
        const auto seen = subscriber.client.seen().find({source.name, topic});
        const std::uint64_t current =
            source.is_gone || value == publisher.client.values().end() ? 0 : value->second.number;
        const std::uint64_t shown = seen == subscriber.client.seen().end() || seen->second.is_gone
                                        ? 0
                                        : seen->second.number;
        if (shown != current && filter_covers(subscriber.wanted.filter, topic) &&
            !(subscriber.wanted.is_latest ? shown == 0 && has_evicted() : current == 0)) {
            return describe(subscriber) + " has " + topic + " " + std::to_string(shown) + " from " +
                   source.name + " instead of " + std::to_string(current);
        }
    }
    return {};
}

std::string TopicLoad::why_stale(bool only_latest) const {
    for (const Subscriber& subscriber : subscribers_) {
        for (const Publisher& publisher : publishers_) {
            if (std::string why = why_stale(subscriber, publisher);
                !why.empty() && (subscriber.wanted.is_latest || !only_latest)) {
                return why;
            }
        }
    }
    for (HostId host = 0; host < world_.hosts(); ++host) {
        const router::Router* router = world_.host(host).router.get();
        if (router != nullptr && router->topics().report().counters.queues.waiting() > 0) {
            return "messages of topics still wait at " + stage_.name(host);
        }
    }
    return {};
}

void TopicLoad::await(const std::function<std::string()>& why_not) {
    const base::Instant since = world_.now();
    while (stage_.is_good() && !why_not().empty() &&
           (world_.now() < since + seconds(100) || stage_.has_backlog(since))) {
        stage_.pass(milliseconds(250));
    }
    stage_.plan.has_low_hop_limit() ? stage_.judge.fail_unless(Exemption::hop_limit, why_not())
                                    : stage_.judge.fail_unless_corrupted(why_not());
}

void TopicLoad::review() {
    await([this] { return why_stale(true); });
    // One at a time, because the shortest queues hold only a few messages.
    for (Publisher& publisher : publishers_) {
        for (std::size_t i = 0; i < publisher.topics.size() && !publisher.client.has_left(); ++i) {
            publisher.client.publish(publisher.topics[i]);
            stage_.pass(milliseconds(10));
        }
    }
    await([this] { return why_stale(false); });
    check_routers();
}

std::string TopicLoad::leftover(bool of_publishers) const {
    for (HostId host = 0; host < world_.hosts(); ++host) {
        const router::Router* router = world_.host(host).router.get();
        if (router == nullptr) {
            continue;
        }
        const router::topics::Report report = router->topics().report();
        if (!report.wants.empty() || !report.receivers.empty() ||
            std::ranges::any_of(router->stream_ends().list(), is_feed)) {
            return stage_.name(host) + " keeps a flow or a feed without any subscriber";
        }
        if (of_publishers && (!report.published.empty() || report.memory > 0)) {
            return stage_.name(host) + " keeps topics without any publisher";
        }
    }
    return {};
}

void TopicLoad::finish() {
    world_.story("all subscribers end");
    for (Subscriber& subscriber : subscribers_) {
        random_.below(2) == 0 ? subscriber.client.leave() : subscriber.client.unsubscribe();
    }
    await([this] { return leftover(false); });
    for (Publisher& publisher : publishers_) {
        publisher.client.leave();
    }
    await([this] { return leftover(stage_.plan.machines() <= expiry_machines_max); });
    check_routers();
}

}  // namespace jetway::sim
