#include "router/calls/in_flight.h"

#include <algorithm>

#include "envelope/address.h"

namespace jetway::router {

namespace {
constexpr base::Duration streamed_call_lifetime = std::chrono::hours(1);
constexpr std::size_t in_flight_entries_kept = 1'024;  // while none is in use
}  // namespace

bool InFlight::is_failure(base::ByteView error) {
    if (error.empty()) {
        return false;
    }
    const std::string code = envelope::read_error(error).code;
    return code == "failed" || code == "timeout";
}

InFlight::Index InFlight::find(const envelope::RequestKey& key, std::uint64_t hash) {
    Index index = buckets_.empty() ? none : bucket_of(hash);
    while (index != none &&
           (entries_[index].hash != hash ||
            envelope::RequestKey(entries_[index].answer_to, entries_[index].id) != key)) {
        index = entries_[index].next;
    }
    return index;
}

bool InFlight::has_room_for(std::string_view answer_to) {
    if (size() < most_of_one) {
        return true;
    }
    if (by_sender_.empty()) {
        for (const Entry& entry : entries_) {
            if (entry.request.service != nullptr) {
                ++by_sender_[entry.answer_to];
            }
        }
    }
    const auto sender = by_sender_.find(std::string(answer_to));
    return size() < most && (sender == by_sender_.end() || sender->second < most_of_one);
}

InFlight::Index InFlight::take_free() {
    if (!free_.empty()) {
        const Index index = free_.back();
        free_.pop_back();
        return index;
    }
    if (2 * entries_.size() >= buckets_.size()) {
        buckets_.assign(std::max<std::size_t>(16, 2 * buckets_.size()), none);
        for (Index index = 0; index < entries_.size(); ++index) {
            entries_[index].next = std::exchange(bucket_of(entries_[index].hash), index);
        }
    }
    entries_.emplace_back();
    expiries_.push_back(base::never);
    return static_cast<Index>(entries_.size() - 1);
}

void InFlight::began(std::string_view answer_to, base::ByteView id, base::Instant expires,
                     Request request) {
    if (id.size() > longest_id) {
        ++uncounted_;
        return;
    }
    const envelope::RequestKey key(answer_to, id);
    const std::uint64_t hash = key.hash();
    if (const Index before = find(key, hash); before != none && !request.is_hairpin) {
        Request& moved = entries_[before].request;
        if (moved.late == Late::told) {
            request.late = Late::told;
            expires = expiries_[before];
        }
        moved.caller = 0;
        end(before, true, {});
    }
    if (!has_room_for(answer_to)) {
        ++uncounted_;
        return;
    }
    const Index index = take_free();
    Entry& entry = entries_[index];
    if (!base::is_same_text(entry.answer_to, answer_to)) {
        entry.answer_to = answer_to;
    }
    entry.id.assign(id.begin(), id.end());
    entry.hash = hash;
    entry.next = std::exchange(bucket_of(hash), index);
    entry.request = std::move(request);
    entry.is_load = true;
    entry.request.service->loads.add(entry.request.machine, entry.request.terminal);
    expiries_[index] = expires;
    next_expiry_ = std::min(next_expiry_, expires);
    if (!by_sender_.empty()) {
        ++by_sender_[entry.answer_to];
    }
}

void InFlight::ended(std::string_view destination, base::ByteView in_reply_to, bool good,
                     base::Instant now, std::string_view source, terminal::TerminalId from) {
    const envelope::RequestKey key(destination, in_reply_to);
    const Index index = find(key, key.hash());
    if (index != none && entries_[index].request.is_hairpin) {
        const Index own = oldest_hairpin(index, envelope::split_address(source).machine, from);
        end_hairpin(own != none ? own : index, good, now);
    } else if (index != none) {
        end(index, good, now);
    }
}

// Among the entries with the key of `first`, finds one that went to this machine or connection.
InFlight::Index InFlight::oldest_hairpin(Index first, std::string_view machine,
                                         terminal::TerminalId from) const {
    Index oldest = none;
    for (Index index = first; index != none; index = entries_[index].next) {
        const Request& request = entries_[index].request;
        if (entries_[index].hash == entries_[first].hash && request.is_hairpin &&
            (request.terminal != 0 ? request.terminal == from : request.machine == machine) &&
            (oldest == none || request.began <= entries_[oldest].request.began)) {
            oldest = index;
        }
    }
    return oldest;
}

void InFlight::end_hairpin(Index index, bool good, base::Instant now) {
    const Entry& entry = entries_[index];
    if (entry.request.sender != nullptr && answered_.size() < most) {
        answered_.push_back(
            {entry.answer_to, entry.id, entry.request.service->service, *entry.request.sender});
        answered_at_ = std::min(answered_at_, now);
    }
    end(index, good, now);
}

void InFlight::on_answered(const envelope::RequestKey& key, std::string_view service,
                           std::string_view machine, base::Instant now) {
    const Index index = oldest_hairpin(find(key, key.hash()), machine, 0);
    if (index == none || entries_[index].request.service->service != service) {
        return;
    }
    const Request& request = entries_[index].request;
    if (request.service->among.policy().kind == services::Policy::Kind::fastest) {
        request.service->speeds.add(breaker_of(request.machine), now - request.began, now);
    }
    end(index, true, now);
}

void InFlight::judge(const Request& request, bool good, base::Instant now) {
    ServiceBalance& service = *request.service;
    const services::Policy& policy = service.among.policy();
    const bool is_timed = policy.kind == services::Policy::Kind::fastest;
    // Returns true if the breaker has opened.
    const auto tell = [&](services::Breakers& breakers, std::uint64_t breaker, std::size_t known) {
        if (is_timed) {
            service.speeds.add(breaker, now - request.began, now);
        }
        if (good) {
            breakers.succeeded(breaker, now, policy.breaker.on() ? request.caller : 0);
        }
        return !good && breakers.failed(breaker, request.caller, policy.breaker, known, now);
    };
    if (!request.machine.empty()) {
        service.outcomes.add(request.version, good);
    }
    if (!is_timed && !policy.breaker.on() && good && service.breakers.empty() &&
        service.breakers_here.empty()) {
        return;
    }
    if (!request.machine.empty() &&
        tell(service.breakers, breaker_of(request.machine), service.machines)) {
        reports_.push_back(breaker_opened(service.service, request.machine, "its requests fail"));
    }
    if (request.terminal != 0 &&
        tell(service.breakers_here, request.terminal, service.instances_here)) {
        reports_.push_back(
            breaker_opened(service.service,
                           std::string(envelope::client_prefix) + std::to_string(request.terminal),
                           "its requests fail"));
    }
}

void InFlight::end(Index index, bool good, base::Instant now) {
    Entry& entry = entries_[index];
    if (entry.is_load) {
        entry.request.service->loads.remove(entry.request.machine, entry.request.terminal);
    }
    if (entry.request.caller != 0) {
        judge(entry.request, good, now);
    }
    Index* before = &bucket_of(entry.hash);
    while (*before != index) {
        before = &entries_[*before].next;
    }
    *before = entry.next;
    entry.request.service = nullptr;
    expiries_[index] = base::never;
    free_.push_back(index);
    if (!by_sender_.empty() && size() < most_of_one / 2) {
        by_sender_ = {};
    } else if (!by_sender_.empty() && --by_sender_.at(entry.answer_to) == 0) {
        by_sender_.erase(entry.answer_to);
    }
}

std::vector<InFlight::Expired> InFlight::on_deadline(base::Instant now) {
    if (now < next_expiry_) {
        return {};
    }
    std::vector<std::pair<base::Instant, Index>> due;
    next_expiry_ = base::never;
    for (Index index = 0; index < expiries_.size(); ++index) {
        if (expiries_[index] <= now) {
            due.emplace_back(expiries_[index], index);
        } else {
            next_expiry_ = std::min(next_expiry_, expiries_[index]);
        }
    }
    std::ranges::sort(due);
    std::vector<Expired> expired;
    for (const auto& [at, index] : due) {
        Entry& entry = entries_[index];
        Request& request = entry.request;
        if (request.is_streamed && request.late == Late::given_up && request.caller != 0 &&
            std::exchange(entry.is_load, false)) {
            request.service->loads.remove(request.machine, request.terminal);
            expiries_[index] = now + streamed_call_lifetime;
            next_expiry_ = std::min(next_expiry_, expiries_[index]);
            continue;
        }
        if (request.late == Late::told) {
            expired.push_back({entry.answer_to, entry.id, request.service->service});
        } else if (request.late == Late::given_up) {
            request.caller = 0;
        }
        end(index, false, now);
    }
    if (empty() && entries_.size() > in_flight_entries_kept) {
        entries_ = std::vector<Entry>();
        expiries_ = std::vector<base::Instant>();
        free_ = std::vector<Index>();
        buckets_ = std::vector<Index>();
    }
    return expired;
}

}  // namespace jetway::router
