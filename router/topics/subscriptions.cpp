#include "router/topics/subscriptions.h"

#include "envelope/packer.h"
#include "router/topics/filter.h"
#include "router/topics/rounds.h"
#include "router/topics/subscribe_request.h"

namespace jetway::router::topics {

namespace {

constexpr std::string_view ended_verb = "ended";
constexpr std::size_t places_of_subscription = 4;
constexpr std::size_t client_batch_bytes = std::size_t{48} << 10U;
// A nearer program gets the values one by one, so that each is the newest.
constexpr base::Duration distant_round_trip = std::chrono::milliseconds(2);
constexpr std::int64_t credit_max = std::int64_t{1} << 40U;

}  // namespace

class Subscriptions::Subscription final : public Outlet {
public:
    Subscription(Subscriptions& all, const Connection& client, std::uint64_t id,
                 SubscribeRequest request, Quota::Lease lease)
        : Outlet(all.context_, {client.owner, client.client}, request.is_latest, false),
          all_(all),
          key_(client.terminal.id(), id),
          request_(std::move(request)),
          lease_(std::move(lease)),
          place_(all.by_name_.emplace(name_of(request_.filter), this)),
          began_at_(time_before(context_.now, request_.age_ms)),
          check_shown_at_(context_.now + gone_after) {}
    ~Subscription() override { all_.by_name_.erase(place_); }

    const std::string& filter() const { return request_.filter; }
    bool takes_rounds() const { return request_.is_latest && request_.takes_rounds; }
    bool has_shown() const { return checked_.size() < request_.shown.size(); }
    Connection& client() const { return *context_.connections.find(key_.first); }

    void join(const std::string& source) {
        if (by_source_.contains(source)) {
            return;
        }
        const auto position = request_.after.extract(source);
        Start start = position ? position.mapped() : Start{};
        start.at = began_at_;
        std::shared_ptr<Sequence> sequence =
            source == context_.options.machine
                ? all_.publications_.sequence(filter(), is_latest_)
                : all_.sources_.for_subscriber({source, filter(), is_latest_, request_.is_direct},
                                               start);
        if (add_reader(++reader_count_, sequence, start)) {
            by_source_[source] = reader_count_;
        } else {
            end(context_.no_place());
        }
    }

    void add_credit(std::uint64_t amount) {
        const bool had_credit = credit_ > 0;
        credit_ = std::min(credit_max, credit_ + static_cast<std::int64_t>(
                                                     std::min<std::uint64_t>(amount, credit_max)));
        if (takes_rounds() && !had_credit && credit_ > 0) {
            const base::Duration round_trip = client().terminal.round_trip().least();
            rounds_.begin(round_trip >= distant_round_trip ? round_trip : base::Duration{},
                          context_.now);
        }
        wake();
    }

    void end(const base::Error& why) {
        if (!std::exchange(has_ended_, true)) {
            all_.refuse(client(), key_.second, ended_verb, filter(), why);
            wake();
        }
    }

    void run() override {
        if (has_ended_) {
            all_.all_.erase(key_);
            return;
        }
        continue_scans();
        if (has_shown() && check_shown_at_ <= context_.now) {
            check_shown();
        }
        Connection& to = client();
        while (queue.front() != nullptr && may_send(*queue.front(), 0) && to.terminal.up() &&
               !to.is_handed_over) {
            if (!has_room(to, *queue.front()->message)) {
                all_.blocked_.insert(key_);
                context_.schedule.awaits_write = true;
                return;
            }
            send_batch(to);
        }
        rounds_.end();
    }

    // If the source returns, the messages that it has published until now are no longer owed.
    void end_reader(Reader& reader, const base::Error& /*why*/) override {
        began_at_ = std::max(began_at_, context_.now - Log::age_max);
        by_source_.erase(reader.sequence->interest.source);
        readers_.erase(ReaderId{reader.id});
    }

    void on_forbidden(Reader& reader, const base::Error& why) override {
        const bool has_source = std::ranges::any_of(readers_, [this](const auto& one) {
            const Sequence& sequence = *one.second.sequence;
            return sequence.interest.source == context_.options.machine
                       ? all_.publications_.is_published(name_of(filter()))
                       : !sequence.is_forbidden;
        });
        if (!has_source) {
            end(why);
        } else if (!std::exchange(reader.is_warned, true)) {
            all_.refuse(client(), key_.second, "warning", filter(), why);
        }
    }

private:
    bool may_send(const Queue::Entry& next, std::size_t credit_used) const {
        return static_cast<std::int64_t>(credit_used) < credit_ ||
               rounds_.has_room(next.message->size());
    }

    // Below the low mark, nobody who sends envelopes to this client has to hold.
    bool has_room(const Connection& to, const Message& message) const {
        const std::size_t waiting = to.terminal.output().size();
        return waiting == 0 || waiting + message.size() <= context_.options.terminal.low_mark();
    }

    // A frame has the messages of one source. A large message has its own, and isn't copied.
    [[gnu::flatten]] void send_batch(Connection& to) {
        const auto is_large = [](const Queue::Entry& one) {
            return one.message->size() >= terminal::OutputQueue::large;
        };
        base::Bytes& batch = all_.batch_;
        batch.clear();
        const std::size_t bytes_max =
            std::min(client_batch_bytes, context_.options.terminal.low_mark());
        std::size_t count = 0;
        Queue::Entry last;
        const Queue::Entry* next = nullptr;
        do {
            last = queue.pop(&QueueCounts::sent);
            on_taken(last);
            const Message& message = *last.message;
            if (const auto shown = request_.shown.find(message.origin->machine);
                shown != request_.shown.end() &&
                shown->second.erase(std::string(message.topic())) > 0 && !message.is_gone()) {
                last.missed =
                    missed_unknown;  // this router doesn't know which value the client has
            }
            rounds_.on_sent(message.size(), context_.now);
            append_for_client(batch, message.topic(), last.missed,
                              message.is_gone() ? std::nullopt : std::optional(message.data()));
            base::append(batch, is_large(last) ? base::ByteView() : message.data());
            ++count;
            next = queue.front();
        } while (next != nullptr && !is_large(last) && !is_large(*next) &&
                 batch.size() < bytes_max && next->reader == last.reader &&
                 may_send(*next, is_latest_ ? count : batch.size()));

        base::Bytes head = head_of(last, count);
        const std::shared_ptr<base::Bytes> owner =
            is_large(last) ? Message::owner(last.message) : nullptr;
        base::append(head, owner ? batch : base::ByteView());
        const base::ByteView rest = owner ? last.message->data() : batch;
        to.terminal.send_stream({.kind = envelope::Kind::topic, .pin = {}}, head, rest,
                                owner ? &owner : nullptr, SIZE_MAX, context_.now);
        context_.connections.list_for_write(to);
        credit_ -= static_cast<std::int64_t>(is_latest_ ? count : head.size() + rest.size());
    }

    base::Bytes head_of(const Queue::Entry& last, std::size_t count) {
        std::uint64_t dropped = 0;
        for (const auto& [reader, drops] : std::exchange(queue.untold_drops, {})) {
            dropped += drops;
        }
        base::Bytes head;
        head.reserve(256);
        envelope::Packer packer(head);
        packer.array(6).text("messages").number(key_.second).text(last.message->origin->machine);
        const Reader* reader = find_reader(last.reader);
        reader != nullptr
            ? packer.binary(position_of(reader->sequence->incarnation, reader->highest_sent()))
            : packer.nil();
        packer.number(dropped).array(count);
        return head;
    }

    // Reports the values that have ended while the client was away.
    void check_shown() {
        for (const auto& shown : request_.shown) {
            const auto joined = by_source_.find(shown.first);
            const Reader* reader =
                joined != by_source_.end() ? find_reader(joined->second) : nullptr;
            if (reader != nullptr && reader->sequence->horizon == 0 &&
                context_.gossip.selected(shown.first) != nullptr &&
                all_.sources_.listings().contains({place_->first, shown.first})) {
                continue;
            }
            if (!checked_.insert(shown.first).second) {
                continue;
            }
            const auto origin =
                base::make_local<const Origin>(Origin{shown.first, 0, holder_.owner});
            const ReaderId id = reader != nullptr ? reader->id : ++reader_count_;
            for (const std::string& topic : shown.second) {
                const Values::Value* value =
                    reader != nullptr ? reader->sequence->store->values.find(topic) : nullptr;
                if (is_latest_ && (value == nullptr || value->message->origin->incarnation !=
                                                           reader->sequence->incarnation)) {
                    queue.push(base::make_local<Message>(context_.memory, origin, Stamp{}, topic,
                                                         std::nullopt),
                               id, 0);
                }
            }
        }
    }

    Subscriptions& all_;
    Key key_;
    SubscribeRequest request_;
    Quota::Lease lease_;
    ByName::iterator place_;
    base::Instant began_at_;
    base::Instant check_shown_at_;
    std::map<std::string, ReaderId> by_source_;
    ReaderId reader_count_ = 0;
    std::int64_t credit_ = 0;
    Rounds rounds_;
    std::set<std::string> checked_;  // the sources in `shown` whose gone values are reported
    bool has_ended_ = false;
};

Refused Subscriptions::why_forbidden(const Connection& client, std::string_view name) const {
    const Options& options = context_.options;
    const Refused why =
        client.rules ? why_not_send(*client.rules, name, options.machine) : std::nullopt;
    return why ? why : options.access.why_not_call(name, options.machine);
}

void Subscriptions::refuse(Connection& client, std::uint64_t id, std::string_view verb,
                           std::string_view filter, const base::Error& why) {
    context_.note_refusal(why, name_of(filter), client.address);
    base::Bytes body;
    envelope::Packer(body).array(4).text(verb).number(id).text(why.code).text(why.detail);
    context_.tell(client, body);
}

void Subscriptions::subscribe(Connection& client, std::uint64_t id, envelope::Cursor rest) {
    unsubscribe(client.terminal.id(), id);
    base::Result<SubscribeRequest> request = read_subscribe(rest);
    if (!request) {
        return refuse(client, id, ended_verb, {}, request.error());
    }
    const std::string name(name_of(request->filter));
    if (const Refused why = why_forbidden(client, name)) {
        return refuse(client, id, ended_verb, name, base::forbidden(*why));
    }
    Quota::Lease lease =
        context_.take_places({client.owner, client.client},
                             places_of_subscription + rest.rest().size() / Context::place_bytes);
    if (!lease) {
        return refuse(client, id, ended_verb, name, context_.no_place());
    }
    const auto added =
        std::make_shared<Subscription>(*this, client, id, std::move(*request), std::move(lease));
    all_[{client.terminal.id(), id}] = added;
    if (added->takes_rounds()) {
        client.terminal.probe(context_.now);
        context_.connections.list_for_write(client);
    }
    added->join(context_.options.machine);
    const Sources::Listings& listings = sources_.listings();
    for (auto at = listings.lower_bound({name, {}}); at != listings.end() && at->first == name;
         ++at) {
        added->join(at->second);
    }
}

void Subscriptions::add_credit(TerminalId client, std::uint64_t id, std::uint64_t amount) {
    if (const auto found = all_.find({client, id}); found != all_.end()) {
        found->second->add_credit(amount);
    }
}

void Subscriptions::begin_turn() {
    for (const auto& listing : sources_.take_new_listings()) {
        for (auto [at, end] = by_name_.equal_range(listing.first); at != end; ++at) {
            at->second->join(listing.second);
        }
    }
    context_.schedule.awaits_write = false;
    for (const auto& [client, id] : std::exchange(blocked_, {})) {
        add_credit(client, id, 0);
    }
}

void Subscriptions::apply_rules() {
    for (const auto& [key, one] : all_) {
        if (const Refused why = why_forbidden(one->client(), name_of(one->filter()))) {
            one->end(base::forbidden(*why));
        }
    }
}

void Subscriptions::review() {
    for (const auto& [key, one] : all_) {
        if (one->has_shown()) {
            one->wake();
        }
    }
}

void Subscriptions::for_each(const std::function<void(Outlet&)>& visit) {
    for (const auto& [key, one] : all_) {
        visit(*one);
    }
}

void Subscriptions::report(Report& to) const {
    for (const auto& [key, one] : all_) {
        Report::Receiver& row = to.receivers.emplace_back(one->queue.report());
        row.who = one->client().client;
        row.filter = one->filter();
        row.program = one->client().program;
        row.pid = one->client().arrival.user.value_or(SystemUser{}).pid;
    }
}

}  // namespace jetway::router::topics
