#include "router/topics/topics.h"

#include "envelope/packer.h"
#include "router/topics/feed_outlets.h"
#include "router/topics/filter.h"
#include "router/topics/subscriptions.h"

namespace jetway::router {

namespace {

constexpr base::Duration topic_review_interval = std::chrono::seconds(1);
// Subscribers on other machines need so long to learn of a new name, and to ask for it.
constexpr base::Duration discovery_time = std::chrono::milliseconds(1'200);

}  // namespace

// Each part refers only to those before it.
struct Topics::Parts {
    Parts(const topics::Surroundings& router, topics::Schedule& schedule)
        : context(router, schedule) {}

    void run_tasks() {
        for (; !context.awake.empty(); context.awake.pop_front()) {
            if (const std::shared_ptr<topics::Task> task = context.awake.front().lock()) {
                task->is_awake = false;
                task->run();
            }
        }
    }

    void for_each_outlet(const std::function<void(topics::Outlet&)>& visit) {
        outlets.for_each(visit);
        subscriptions.for_each(visit);
    }

    void free_memory() {
        if (context.memory.has_too_many_values(context.options.topic_memory)) {
            for_each_outlet(&topics::Outlet::rewind);
            publications.mark_watched();
        }
        const std::uint64_t evicted = context.counters.evicted;
        context.memory.evict(context.options.topic_memory);
        publications.remove_evicted();
        sources.remove_evicted();
        for_each_outlet([](topics::Outlet& outlet) {
            outlet.queue.remove_evicted();
            outlet.wake();
        });
        if (context.counters.evicted != evicted) {
            context.counters.evicted_at = context.now;
        }
    }

    topics::Context context;
    topics::Publications publications{context};
    topics::FeedInlets inlets{context};
    topics::Sources sources{context, inlets};
    topics::FeedOutlets outlets{context, publications, sources};
    topics::Subscriptions subscriptions{context, publications, sources};
};

Topics::Topics(const topics::Surroundings& router)
    : parts_(std::make_unique<Parts>(router, schedule_)) {}

Topics::~Topics() = default;

void Topics::on_frame(Connection& client, base::ByteView body) {
    schedule_.has_news = true;
    envelope::Cursor from(body);
    std::uint32_t size = 0;
    std::string_view verb;
    std::uint64_t id = 0;
    std::uint64_t amount = 0;
    const bool has_verb = from.read_array(size) && from.read_text(verb);
    if (verb == "publish" || verb == "restore") {
        return parts_->publications.publish(client, from, verb == "restore");
    }
    verb = has_verb && from.read_unsigned(id) ? verb : std::string_view();
    if (verb == "credit" && from.read_unsigned(amount)) {
        parts_->subscriptions.add_credit(client.terminal.id(), id, amount);
    } else if (bool is_repeated = false;
               verb == "from" && id > 0 && from.read_boolean(is_repeated)) {
        parts_->publications.number_from(client, id, is_repeated);
    } else if (verb == "subscribe") {
        parts_->subscriptions.subscribe(client, id, from);
    } else if (verb == "unsubscribe") {
        parts_->subscriptions.unsubscribe(client.terminal.id(), id);
    } else if (verb == "sync") {
        base::Bytes answer;
        envelope::Packer(answer).array(2).text("synced").number(id);
        parts_->context.tell(client, answer);
    } else {
        ++client.terminal.counters().skipped;
    }
}

void Topics::on_client_ended(TerminalId client) {
    parts_->publications.on_client_ended(client);
    parts_->subscriptions.on_client_ended(client);
}

void Topics::on_feed(const StreamTransport::Asked& asked, const envelope::StreamRequest& request) {
    parts_->outlets.accept(asked, request);
}

void Topics::on_machine_changed(const std::string& machine, const envelope::Catalog* catalog) {
    parts_->sources.on_machine_changed(machine, catalog);
}

void Topics::reconfigure() {
    schedule_.has_news = true;
    parts_->outlets.apply_rules();
    parts_->inlets.apply_rules();
    parts_->subscriptions.apply_rules();
    parts_->publications.apply_rules();
    parts_->sources.review();
}

topics::Unsent Topics::unsent() const {
    const topics::Report all = report();
    std::set<std::string_view> own;
    topics::Unsent unsent;
    for (const topics::Report::Published& one : all.published) {
        if (one.machine == parts_->context.options.machine) {
            own.insert(one.name);
            unsent.has_new_name |= parts_->context.now < one.since + discovery_time;
        }
    }
    for (const topics::Report::Receiver& one : all.receivers) {
        if (!own.contains(topics::name_of(one.filter))) {
            continue;
        }
        if (one.is_feed) {
            unsent.in_feeds += one.counts.waiting() + (one.unacknowledged > 0 ? 1 : 0);
            unsent.since = std::min(unsent.since, one.unsent_since);
        } else if (!one.is_latest) {
            unsent.for_clients += one.counts.waiting();
        }
    }
    return unsent;
}

topics::Handover Topics::hand_over() const {
    return parts_->publications.hand_over();
}

void Topics::take_over(topics::Handover handover, std::uint64_t predecessor) {
    parts_->publications.take_over(std::move(handover), predecessor);
}

void Topics::stop() {
    for (const topics::Report::Receiver& one : report().receivers) {
        parts_->context.counters.abandoned +=
            one.is_feed ? one.counts.waiting() + (one.unacknowledged > 0 ? 1 : 0) : 0;
    }
    parts_->context.is_stopped = true;
    reconfigure();
}

void Topics::turn() {
    Parts& parts = *parts_;
    topics::Context& context = parts.context;
    if (schedule_.review_at <= context.now) {
        schedule_.review_at = base::never;
        parts.publications.review();
        parts.sources.review();
        parts.subscriptions.review();
    }
    parts.subscriptions.begin_turn();
    parts.run_tasks();
    while (context.memory.used() > context.options.topic_memory) {
        parts.free_memory();
        parts.run_tasks();
    }
    for (const std::string& name : parts.publications.take_changed_names()) {
        context.gossip.set_topic(name, parts.publications.is_published(name), context.now);
    }
    if (!parts.publications.empty() || !parts.sources.empty()) {
        context.review_by(context.now + topic_review_interval);
    }
    schedule_.has_news = false;
}

topics::Report Topics::report() const {
    topics::Report all;
    parts_->publications.report(all);
    parts_->sources.report(all);
    parts_->subscriptions.report(all);
    parts_->outlets.report(all);
    all.counters = parts_->context.counters;
    all.memory = memory();
    return all;
}

topics::KeyReport Topics::report_keys(std::string_view name, std::string_view part,
                                      std::size_t count_max) const {
    return parts_->publications.report_keys(name, part, count_max);
}

std::size_t Topics::memory() const {
    return parts_->context.memory.used();
}

}  // namespace jetway::router
