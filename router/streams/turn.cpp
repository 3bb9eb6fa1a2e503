// What Streams does at the end of each turn of the loop.
#include <algorithm>

#include "base/units.h"
#include "router/streams/streams.h"

namespace jetway::streams {

namespace {

// One turn does at most so much. The next one goes on.
constexpr std::size_t most_deadlines = 256;
constexpr std::size_t most_answers = 1'024;
constexpr std::size_t most_messages = 32;  // with bytes of programs
constexpr std::size_t most_news = 256;

constexpr int congested_timeout_factor = 4;
constexpr int nested_timeout_factor = 16;
constexpr std::size_t backoff_streams_min = 4;

}  // namespace

void Streams::turn(base::Instant now) {
    now_ = now;
    ++turn_;
    unfinished_ = false;
    meet_deadlines();
    send_resets();
    send_answers();
    send_bytes();
    tell_programs();
    remove_gone();
}

void Streams::meet_deadlines() {
    for (std::size_t i = 0; i < most_deadlines; ++i) {
        const StreamId* due = deadlines_.due(now_);
        if (due == nullptr) {
            return;
        }
        Stream& stream = *find(*due);
        deadlines_.set(stream.end.number(), stream.deadline, base::never);
        on_deadline(stream);
    }
}

void Streams::on_deadline(Stream& stream) {
    Peer& peer = *stream.peer;
    const bool expects = stream.end.expects();
    peer.has_sound_route = carrier_->has_sound_route(peer.machine);
    peer.sound_since = peer.has_sound_route && !peer.no_way ? peer.sound_since : now_;
    if (stream.pending_reset) {
        check_progress(stream);
    }
    if (stream.broken) {
        settle(stream);
        return;
    }
    if (give_up_at(stream) <= now_) {
        give_up(peer, timeout_for(stream));
        return;
    }
    if (ask_at(stream) <= now_) {
        expects ? stream.end.ask_again(now_) : stream.end.ask(now_);
    }
    settle(stream);
}

// Behind a sound route, the answers are most likely in the long queue of a shared, thin link.
base::Duration Streams::timeout_for(const Stream& stream) const {
    if (stream.has_outage_timeout()) {
        return stream.outage_timeout;
    }
    const Peer& peer = *stream.peer;
    const bool is_congested = peer.has_sound_route && !peer.no_way && !options_.is_patience_fixed;
    const int factor = is_nested_ ? nested_timeout_factor : congested_timeout_factor;
    return is_congested ? factor * options_.patience : options_.patience;
}

// Behind a sound route, a stream asks less often the longer its peer is silent. Otherwise the questions
// of many streams would fill a thin link by themselves.
base::Instant Streams::ask_at(const Stream& stream) const {
    const Peer& peer = *stream.peer;
    const base::Instant usual = stream.end.ask_at(peer.budget.round_trip());
    if (streams_.size() < backoff_streams_min || !stream.end.expects() || !peer.has_sound_route ||
        peer.no_way || options_.is_patience_fixed) {
        return usual;
    }
    const base::Instant tried = stream.end.tried_at();
    const base::Duration waited =
        tried -
        std::min(tried, std::max({stream.unanswered_since, peer.sound_since, peer.silent_since}));
    return std::max(usual, tried + std::min(std::min(options_.patience, timeout_for(stream) / 4),
                                            std::max(waited, peer.budget.round_trip())));
}

// A machine counts as gone when a stream has waited that long for an answer, and no other stream
// has got one meanwhile.
base::Instant Streams::give_up_at(const Stream& stream) const {
#ifdef JETWAY_WITHOUT_STREAM_TIMEOUTS  // a test build with this bug: the simulator must find it
    const base::Instant since = stream.peer->silent_since;
#else
    const base::Instant since = std::max(stream.peer->silent_since, stream.unanswered_since);
#endif
    return stream.end.expects() && since != base::never ? since + timeout_for(stream) : base::never;
}

// Breaks the streams that wait no longer than `timeout`.
void Streams::give_up(Peer& peer, base::Duration timeout) {
    const std::string waited = " for " + base::format_duration(timeout);
    const base::Error why =
        peer.no_way ? base::Error{"no-route", "there was no way for streams to " + peer.machine +
                                                  waited + ". `jetway doctor` tells more"}
                    : base::Error{"timeout", peer.machine + " has not answered" + waited +
                                                 ". Is its router running?"};
    const base::Instant silent_since = std::exchange(peer.silent_since, base::never);
    for (const StreamId id : peer.streams) {
        if (Stream& stream = *find(id); timeout_for(stream) > timeout) {
            peer.silent_since = silent_since;
            keep_waiting(stream);
        } else {
            break_off(stream, why);
        }
    }
}

// Starts the stream's timeout, even if the stream is idle or the carrier takes no message.
void Streams::keep_waiting(Stream& stream) {
    if (!stream.end.expects()) {
        stream.end.ask(now_);
    }
    if (stream.end.expects()) {
        stream.peer->silent_since = std::min(stream.peer->silent_since, now_);
        stream.unanswered_since = std::min(stream.unanswered_since, now_);
    }
    settle(stream);
}

void Streams::send_resets() {
    for (std::size_t i = resets_.size(); i > 0; --i) {
        Reset reset = std::move(resets_.front());
        resets_.pop_front();
        if (carrier_->send(reset.machine, reset.message, {}, nullptr) == Carrier::Sent::full) {
            resets_.push_back(std::move(reset));
        }
    }
}

void Streams::send_answers() {
    bool sent = false;
    for (std::size_t i = std::min(answers_.size(), most_answers); i > 0; --i) {
        Stream* stream = take_first(answers_, &Stream::in_answers);
        if (stream == nullptr || stream->broken || !stream->end.owes(now_)) {
            continue;
        }
        // A few bytes of the program travel with the answer.
        const bool few = stream->end.out().kept() <= End::few;
        sent = send_message(*stream, few ? End::few : 0) || sent;
        settle(*stream);  // if it wasn't sent, the stream is listed again
    }
    unfinished_ = unfinished_ || (sent && !answers_.empty());
}

void Streams::send_bytes() {
    std::size_t full = 0;  // so many machines at the end of `turns_` can't be sent to now
    std::size_t messages = 0;
    while (full < turns_.size()) {
        if (messages == most_messages) {
            unfinished_ = true;
            return;
        }
        Peer& peer = *turns_.front();
        turns_.pop_front();
        peer.is_listed = false;
        if (!peer.may_send()) {
            continue;
        }
        std::deque<StreamId>& list = peer.few.empty() ? peer.many : peer.few;
        Stream* stream = find(list.front());
        const bool can_send = stream != nullptr && !stream->broken && stream->end.can_send();
        const std::size_t piece = peer.few.empty() ? peer.budget.piece_bytes() : End::few;
        if (can_send && !send_message(*stream, piece)) {
            ++full;
        } else {
            take_first(list, &Stream::in_turns);
            messages += can_send ? 1 : 0;
            full = 0;
        }
        if (can_send) {
            settle(*stream);
        }
        list_turn(peer);
    }
}

// Returns false if the carrier is full.
bool Streams::send_message(Stream& stream, std::size_t most) {
    Peer& peer = *stream.peer;
    if (peer.full_turn == turn_) {
        return false;
    }
    Message message = stream.end.next(most, receive_limit(stream));
    message.machine = machine_;
    head_.clear();
    append_head(head_, message);
    const Carrier::Sent sent = carrier_->send(peer.machine, head_, message.bytes, message.owner);
    if (sent == Carrier::Sent::full) {
        peer.full_turn = turn_;
        return false;
    }
    ++counters_.messages_sent;
    const std::uint64_t sent_before = stream.end.out().furthest();
    if (message.sequence < sent_before) {
        counters_.bytes_repeated +=
            std::min<std::uint64_t>(sent_before - message.sequence, message.bytes.size());
    }
    stream.acknowledged_at = stream.end.out().under_way() == 0 ? now_ : stream.acknowledged_at;
    stream.end.on_sent(message, now_);
    peer.no_way = sent == Carrier::Sent::no_way;
    if (stream.end.expects()) {
        peer.silent_since = std::min(peer.silent_since, now_);
        stream.unanswered_since = std::min(stream.unanswered_since, now_);
    }
    if (!message.bytes.empty() && stream.end.out().kept() <= End::few &&
        peer.under_way > stream.under_way + End::few) {
        peer.budget.on_interactive(now_);
    }
    // The answer to repeated bytes may be for their copy on the old way, and would look too fast.
    const bool is_ambiguous = message.sequence + message.bytes.size() <= sent_before &&
                              peer.budget.is_measured() &&
                              now_ < peer.sound_since + End::longest_wait;
    if (peer.measure.stream == 0 && !message.bytes.empty() && message.has(Message::ask) &&
        !is_ambiguous) {
        peer.measure = {.stream = stream.end.number(),
                        .place = message.sequence + message.bytes.size()};
        peer.budget.set_limits(carrier_->path_to(peer.machine), send_limit(peer.under_way));
        peer.budget.begin_round(peer.under_way, now_);
    }
    return true;
}

void Streams::tell_programs() {
    const std::size_t told = std::min(news_.size(), most_news);
    for (std::size_t i = 0; i < told; ++i) {
        if (Stream* stream = take_first(news_, &Stream::in_news)) {
            tell(*stream);
        }
    }
    // The programs may have answered with something to send.
    unfinished_ = unfinished_ || !news_.empty() ||
                  (told > 0 && !(turns_.empty() && answers_.empty() && resets_.empty()));
}

void Streams::tell(Stream& stream) {
    Handler* const handler = stream.handler;
    if (stream.pending_reset) {
        return;
    }
    if (stream.broken) {
        const base::Error why = std::move(*stream.broken);
        forget(stream);
        if (handler != nullptr) {
            handler->on_broken(why);
        }
    } else if (stream.end.state() == End::State::finished && stream.end.in().unread() == 0) {
        stream.handler = nullptr;
        if (stream.end.is_over()) {
            forget(stream);
        }
        if (handler != nullptr) {
            ++counters_.finished;
            handler->on_finished();
        }
    } else if (stream.had_no_room && room(stream.end.number()) > 0) {
        stream.had_no_room = false;
        if (handler != nullptr) {
            handler->on_room();
        }
    }
}

void Streams::settle(Stream& stream) {
    if (stream.is_gone) {
        return;
    }
    if (stream.pending_reset) {
        settle_pending_reset(stream);
    }
    const End& end = stream.end;
    Peer& peer = *stream.peer;
    const bool is_over = stream.broken && !stream.pending_reset;
    stream.is_discarded = stream.is_discarded && end.out().under_way() > 0;
    const std::size_t under_way = stream.broken || stream.is_discarded ? 0 : end.out().under_way();
    const std::size_t held = is_over ? 0 : end.out().kept() + end.in().unread();
    peer.under_way += under_way - stream.under_way;
    held_ += held - stream.held;
    stream.under_way = under_way;
    stream.held = held;

    const std::size_t unsent = end.out().unsent();
    const std::size_t most = share(most_unsent);
    stream.had_no_room = stream.had_no_room || unsent >= most;
    const bool finished = end.state() == End::State::finished && end.in().unread() == 0 &&
                          (stream.handler != nullptr || end.is_over());
    const bool has_room = stream.handler != nullptr && stream.had_no_room && unsent <= most / 2;
    if (!stream.pending_reset && (stream.broken || finished || has_room)) {
        enlist(news_, &Stream::in_news, stream);
    }
    if (!stream.broken) {
        if (end.owes(now_)) {
            enlist(answers_, &Stream::in_answers, stream);
        }
        if (end.can_send() && !stream.is_discarded) {
            enlist(end.out().kept() <= End::few ? peer.few : peer.many, &Stream::in_turns, stream);
        }
        set_deadline(stream);
    }
    list_turn(peer);
}

void Streams::set_deadline(Stream& stream) {
    const End& end = stream.end;
    base::Instant next = ask_at(stream);
    if (!end.owes(now_)) {
        next = std::min(next, end.answer_at());
    }
    next = std::min(next, give_up_at(stream));
    if (next < stream.deadline) {  // a later one is set when this one has come
        deadlines_.set(end.number(), stream.deadline, next);
    }
}

void Streams::enlist(std::deque<StreamId>& list, bool Stream::*is_in, Stream& stream) {
    if (!(stream.*is_in)) {
        stream.*is_in = true;
        list.push_back(stream.end.number());
    }
}

// Returns nullptr if that stream is gone.
Stream* Streams::take_first(std::deque<StreamId>& list, bool Stream::*is_in) {
    Stream* stream = find(list.front());
    list.pop_front();
    if (stream != nullptr) {
        stream->*is_in = false;
    }
    return stream;
}

void Streams::list_turn(Peer& peer) {
    if (!peer.is_listed && peer.may_send()) {
        peer.is_listed = true;
        turns_.push_back(&peer);
    }
}

void Streams::forget(Stream& stream) {
    const StreamId id = stream.end.number();
    Peer& peer = *stream.peer;
    deadlines_.set(id, stream.deadline, base::never);
    peer.under_way -= stream.under_way;
    held_ -= stream.held;
    peer.streams.erase(id);
    if (stream.opened_here) {
        --opened_here_;
    } else {
        peer.asked.erase(stream.end.other());
    }
    if (peer.measure.stream == id) {
        peer.cancel_measure();
    }
    if (peer.streams.empty() && !peer.is_leaving) {
        peer.is_leaving = true;
        leaving_.push_back(&peer);
    }
    list_turn(peer);
    stream.is_gone = true;
    stream.handler = nullptr;
    const auto entry = streams_.find(id);
    gone_.push_back(std::move(entry->second));
    streams_.erase(entry);
}

void Streams::remove_gone() {
    gone_.clear();
    for (Peer* peer : leaving_) {
        peer->is_leaving = false;
        if (peer->streams.empty()) {
            if (peer->is_listed) {
                std::erase(turns_, peer);
            }
            idle_budgets_.keep(peer->machine, peer->budget, now_);
            peers_.erase(peers_.find(peer->machine));
        }
    }
    leaving_.clear();
}

}  // namespace jetway::streams
