#include "router/topics/feed_inlets.h"

#include "router/topics/filter.h"

namespace jetway::router::topics {

namespace {

constexpr base::Duration travel_time_max = std::chrono::milliseconds(500);

// The filter was checked before, and is often the topic itself.
bool is_topic_of(std::string_view filter, std::string_view topic) {
    return topic == filter ? topic.find('*') == std::string_view::npos
                           : is_topic(topic) && matches(filter, topic);
}

}  // namespace

FeedInlet::FeedInlet(Context& context, FeedInlets& all, const FeedKey& key)
    : context_(context),
      all_(all),
      stream_(context, *this, key, [this](const Record& record) { on_record(record); }),
      began_at_(context.now) {}

std::uint64_t FeedInlet::want(FedSequence& sequence) {
    wants_[++want_count_] = &sequence;
    context_.wake(*this);
    return want_count_;
}

void FeedInlet::cancel(std::uint64_t want) {
    wants_.erase(want);
    if (want <= wants_sent_) {
        stream_.write({.verb = Record::Verb::cancel, .want = want});
    }
    context_.wake(*this);
}

// A want ages on its way. So it asks for a little more, and loses nothing that is published meanwhile.
// The first wants need less, because the other end counts their age from the opening of the feed.
void FeedInlet::send_wants() {
    const base::Duration travel_time =
        wants_sent_ == 0 ? std::min(*stream_.opened_at - began_at_, travel_time_max)
                         : travel_time_max;
    for (auto at = wants_.upper_bound(std::exchange(wants_sent_, want_count_)); at != wants_.end();
         ++at) {
        const Start start = at->second->resume_at();
        const auto age =
            std::chrono::ceil<std::chrono::milliseconds>(context_.now - start.at + travel_time);
        stream_.write({.verb = Record::Verb::want,
                       .want = at->first,
                       .number = start.after,
                       .source = at->second->interest.source,
                       .incarnation = start.incarnation,
                       .age_ms = static_cast<std::uint64_t>(age.count()),
                       .max_frame = context_.options.terminal.max_frame,
                       .topic = at->second->interest.filter});
    }
}

void FeedInlet::run() {
    while (stream_.ended && !wants_.empty()) {
        wants_.extract(wants_.begin()).mapped()->on_want_ended(*stream_.ended);
    }
    if (wants_.empty()) {
        all_.inlets_.erase(key());
    } else if (stream_.opened_at) {
        send_wants();
        stream_.flush();
    }
}

void FeedInlet::on_record(const Record& record) {
    if (record.verb == Record::Verb::message) {
        return on_message(record);
    }
    const auto found = wants_.find(record.want);
    if (found == wants_.end()) {
        return;
    }
    FedSequence& sequence = *found->second;
    if (record.verb == Record::Verb::horizon && key().is_latest) {
        sequence.on_horizon(record.number);
    } else if (record.verb == Record::Verb::dropped) {
        for (Reader* reader : sequence.readers) {
            reader->outlet.queue.untold_drops[reader->id] += record.number;
        }
    } else if (record.verb == Record::Verb::refusal) {
        wants_.erase(found);
        context_.wake(*this);
        sequence.on_want_ended(
            {envelope::as_printable(record.code, 32), envelope::as_printable(record.why, 512)});
    }
}

void FeedInlet::on_message(const Record& record) {
    ++context_.counters.received;
    MessagePtr message;
    for (const Record::Target& target : record.targets) {
        const auto found = wants_.find(target.want);
        if (found == wants_.end()) {
            continue;
        }
        FedSequence& sequence = *found->second;
        if (!is_topic_of(sequence.interest.filter, record.topic) ||
            (!record.data && !key().is_latest) ||
            (message && (message->origin->machine != sequence.interest.source ||
                         message->origin->incarnation != sequence.incarnation))) {
            const base::Error why{"bad-frame", "the feed has brought a message that nobody wanted"};
            context_.note_refusal(why, key().name, key().peer);
            return stream_.close(why);
        }
        if (!message) {
            message = base::make_local<Message>(context_.memory, sequence.origin, record.stamp,
                                                record.topic, record.data);
        }
        sequence.on_message(message, target.missed);
    }
}

FeedInlet& FeedInlets::to(const FeedKey& key) {
    std::shared_ptr<FeedInlet>& inlet = inlets_[key];
    if (!inlet) {
        inlet = std::make_shared<FeedInlet>(context_, *this, key);
        inlet->stream_.open();
    }
    return *inlet;
}

void FeedInlets::apply_rules() {
    for (const auto& [key, inlet] : inlets_) {
        inlet->stream_.apply_rules();
    }
}

}  // namespace jetway::router::topics
