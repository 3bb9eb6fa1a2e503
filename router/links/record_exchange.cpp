#include "router/links/record_exchange.h"

#include <algorithm>

#include "envelope/digest.h"

namespace jetway::router {

namespace {
constexpr std::size_t records_frame_bytes = std::size_t{16} << 10U;
constexpr std::size_t records_frame_overhead = 64;
}  // namespace

void RecordExchange::compare(const Neighbour& neighbour) {
    if (neighbour.takes_records) {
        Outbox& outbox = outboxes_[neighbour.id];
        outbox.owes_digest = true;
        outbox.sent_until = 0;
    }
}

void RecordExchange::on_digest(LinkId link, std::uint64_t theirs) {
    if (theirs != digest()) {
        outboxes_[link].owes_all = true;
    }
}

template <typename Add>
void RecordExchange::add_to_all(const Add& add) {
    digest_.reset();
    neighbours_.for_each([&](const Neighbour& neighbour) {
        if (neighbour.takes_records) {
            add(outboxes_[neighbour.id]);
        }
    });
}

void RecordExchange::spread(const envelope::Revocation& revocation) {
    add_to_all([&](Outbox& outbox) { outbox.revocations.insert(revocation.statement); });
}

void RecordExchange::spread_policy(const std::string& service) {
    add_to_all([&](Outbox& outbox) { outbox.policies.insert(service); });
}

std::uint64_t RecordExchange::digest() {
    if (!digest_) {
        std::uint64_t sum = 0;
        for (const auto& [statement, revocation] : revocations_.all()) {
            sum += envelope::first_of_sha256(statement);
        }
        for (const auto& [service, record] : policies_.records()) {
            sum += envelope::first_of_sha256(envelope::pack_policy_record(record));
        }
        digest_ = sum;
    }
    return *digest_;
}

void RecordExchange::send(base::Instant now) {
    for (auto entry = outboxes_.begin(); entry != outboxes_.end();) {
        const Neighbour* neighbour = neighbours_.find(entry->first);
        const bool has_more = neighbour != nullptr && send_next(*neighbour, entry->second, now);
        entry = has_more ? std::next(entry) : outboxes_.erase(entry);
    }
}

// Returns false when the outbox is no longer needed.
bool RecordExchange::send_next(const Neighbour& to, Outbox& outbox, base::Instant now) {
    Connection* carrier = connections_.find(to.terminal);
    if (carrier == nullptr || !carrier->terminal.up()) {
        return false;  // the next connection begins with the digests
    }
    terminal::Terminal& terminal = carrier->terminal;
    if (terminal.counters().bytes_out - terminal.output().size() < outbox.sent_until) {
        return true;
    }
    if (!outbox.has_records() && std::exchange(outbox.owes_all, false)) {
        for (const auto& [statement, revocation] : revocations_.all()) {
            outbox.revocations.insert(statement);
        }
        for (const auto& [service, record] : policies_.records()) {
            outbox.policies.insert(service);
        }
    }
    if (!outbox.has_records() && !outbox.owes_digest) {
        return false;
    }
    base::Bytes body;
    envelope::append_records(
        body, take_records(outbox, to.max_frame != 0 ? to.max_frame : records_frame_bytes));
    terminal.send_control(envelope::Kind::records, body, now);
    connections_.list_for_write(*carrier);
    outbox.sent_until = terminal.counters().bytes_out;
    return true;
}

// Revocations go first. A record that fits into no frame of this neighbour is left out.
envelope::Records RecordExchange::take_records(Outbox& outbox, std::size_t frame_bytes_max) {
    envelope::Records records;
    if (std::exchange(outbox.owes_digest, false)) {
        records.digest = digest();
    }
    const std::size_t limit = std::min(frame_bytes_max, records_frame_bytes);
    std::size_t used = records_frame_overhead;
    const auto take = [&](auto& keys, const auto& all, auto& into, const auto& pack) {
        for (; !keys.empty(); keys.erase(keys.begin())) {
            const auto found = all.find(*keys.begin());
            const std::size_t size = found != all.end() ? pack(found->second).size() : limit;
            if (records_frame_overhead + size > limit) {
                continue;
            }
            if (used + size > limit) {
                return;
            }
            used += size;
            into.push_back(found->second);
        }
    };
    take(outbox.revocations, revocations_.all(), records.revocations, envelope::pack_revocation);
    take(outbox.policies, policies_.records(), records.policies, envelope::pack_policy_record);
    return records;
}

}  // namespace jetway::router
