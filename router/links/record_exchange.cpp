#include "router/links/record_exchange.h"

#include <algorithm>

#include "envelope/digest.h"

namespace jetway::router {

namespace {
constexpr std::size_t records_frame_bytes = std::size_t{16} << 10U;
constexpr std::size_t records_frame_overhead = 160;
constexpr std::size_t proof_header_bytes = 5;
}  // namespace

void RecordExchange::compare(const Neighbour& neighbour) {
    if (neighbour.takes_records) {
        Outbox& outbox = outboxes_[neighbour.id];
        outbox.owes_digest = true;
        outbox.sent_until = 0;
    }
}

bool RecordExchange::on_digest(LinkId link, std::uint64_t theirs) {
    if (theirs != digest()) {
        outboxes_[link].owes_all = true;
    }
    return theirs != digest();
}

void RecordExchange::on_mesh_version(LinkId link, const envelope::MeshVersion& theirs,
                                     base::Instant now) {
    const envelope::MeshVersion ours = document_.offered();
    if (ours == theirs) {
        on_same_document(link);
    } else if (ours.serial >= theirs.serial) {
        outboxes_[link].owes_document = true;
    }
    for (const envelope::MemberRecord& member : roster_.missing(now)) {
        outboxes_[link].members.insert(member.machine);
    }
}

base::Result<base::Bytes> RecordExchange::on_mesh_part(LinkId link,
                                                       const envelope::MeshPart& part) {
    const base::Result<bool> is_whole =
        envelope::add_mesh_part(received_parts_[link], part.bytes, part.offset, part.size);
    if (is_whole && !*is_whole) {
        return base::Bytes();
    }
    base::Bytes packed = std::move(received_parts_[link]);
    received_parts_.erase(link);
    if (is_whole) {
        return packed;
    }
    // After a broken connection, parts are missing, and the sender begins again.
    return part.offset == 0 ? base::Result<base::Bytes>(is_whole.error()) : base::Bytes();
}

void RecordExchange::on_same_document(LinkId link) {
    if (const auto outbox = outboxes_.find(link); outbox != outboxes_.end()) {
        outbox->second.owes_document = false;
        outbox->second.document = nullptr;
    }
}

void RecordExchange::compare_all() {
    digest_.reset();
    neighbours_.for_each([this](const Neighbour& neighbour) { compare(neighbour); });
    neighbours_.for_each_direct([this](const Neighbour& link) { compare(link); });
}

template <typename Add>
void RecordExchange::add_to_all(const Add& add) {
    const auto add_to = [&](const Neighbour& neighbour) {
        if (neighbour.takes_records) {
            add(outboxes_[neighbour.id]);
        }
    };
    neighbours_.for_each(add_to);
    neighbours_.for_each_direct(add_to);
}

void RecordExchange::spread(const envelope::Revocation& revocation) {
    add_to_all([&](Outbox& outbox) { outbox.revocations.insert(revocation.statement); });
}

void RecordExchange::spread_policy(const std::string& service) {
    digest_.reset();
    add_to_all([&](Outbox& outbox) { outbox.policies.insert(service); });
}

void RecordExchange::spread_document() {
    packed_document_.reset();
    add_to_all([](Outbox& outbox) { outbox.owes_document = true; });
}

void RecordExchange::spread_member(const std::string& machine) {
    add_to_all([&](Outbox& outbox) { outbox.members.insert(machine); });
}

std::uint64_t RecordExchange::digest() {
    if (!digest_) {
        std::uint64_t sum = 0;
        for (const auto& [service, record] : policies_.records()) {
            sum += envelope::first_of_sha256(envelope::pack_policy_record(record));
        }
        digest_ = sum;
    }
    return *digest_ + revocations_.digest();
}

std::shared_ptr<const base::Bytes> RecordExchange::packed_document() {
    std::shared_ptr<const base::Bytes> packed = packed_document_.lock();
    if (!packed) {
        packed = std::make_shared<base::Bytes>(envelope::pack_mesh_document(*document_.held()));
        packed_document_ = packed;
    }
    return packed;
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
    if (!outbox.has_records() && !outbox.owes_digest && !outbox.document) {
        return false;
    }
    base::Bytes body;
    envelope::append_records(
        body, take_records(outbox, to.max_frame != 0 ? to.max_frame : records_frame_bytes, now));
    terminal.send_control(envelope::Kind::records, body, now);
    connections_.list_for_write(*carrier);
    outbox.sent_until = terminal.counters().bytes_out;
    return true;
}

// A small mesh configuration goes first, in a frame of its own, and then the revocations. A large
// one goes last, in parts, so that it delays nothing else. A record is left out if it fits into no
// frame of this neighbour, or if it is malformed.
envelope::Records RecordExchange::take_records(Outbox& outbox, std::size_t frame_bytes_max,
                                               base::Instant now) {
    envelope::Records records;
    if (std::exchange(outbox.owes_digest, false)) {
        records.digest = digest();
        records.mesh_version = document_.offered();
    }
    if (std::exchange(outbox.owes_document, false) && document_.offered().serial > 0) {
        outbox.document = packed_document();
        outbox.document_sent = 0;
        if (document_.held()->text.size() <= envelope::MeshDocument::small_text_bytes_max &&
            records_frame_overhead + outbox.document->size() <= frame_bytes_max) {
            records.mesh = *std::exchange(outbox.document, nullptr);
            return records;
        }
    }
    const std::size_t limit =
        std::clamp(frame_bytes_max, 2 * records_frame_overhead, records_frame_bytes);
    if (outbox.document && !outbox.has_records()) {
        const base::ByteView rest = base::ByteView(*outbox.document).subspan(outbox.document_sent);
        const auto part = rest.first(std::min(rest.size(), limit - records_frame_overhead));
        records.mesh_part = envelope::MeshPart{.size = outbox.document->size(),
                                               .offset = outbox.document_sent,
                                               .bytes = {part.begin(), part.end()}};
        outbox.document_sent += part.size();
        if (part.size() == rest.size()) {
            outbox.document = nullptr;
        }
        return records;
    }
    std::size_t used = records_frame_overhead;
    const auto take = [&](auto& keys, auto& into, const auto& find, const auto& size_of) {
        for (; !keys.empty(); keys.erase(keys.begin())) {
            auto record = find(*keys.begin());
            const std::size_t size = record ? size_of(*record) : 0;
            if (!record || records_frame_overhead + size > frame_bytes_max) {
                continue;
            }
            if (used > records_frame_overhead && used + size > limit) {
                return;
            }
            used += size;
            into.push_back(*record);
        }
    };
    take(
        outbox.revocations, records.revocations,
        [this](const base::Bytes& statement) {
            const auto found = revocations_.all().find(statement);
            return found != revocations_.all().end() ? &found->second : nullptr;
        },
        [](const auto& record) { return envelope::pack_revocation(record).size(); });
    take(
        outbox.policies, records.policies,
        [this](const std::string& service) {
            const envelope::PolicyRecord* record = policies_.record(service);
            return record != nullptr && record->is_well_formed() ? record : nullptr;
        },
        [](const auto& record) {
            return envelope::pack_policy_record(record).size() + proof_header_bytes +
                   record.proof.size();
        });
    take(
        outbox.members, records.members,
        [&](const std::string& machine) {
            const std::optional<envelope::MemberRecord> record = roster_.find_missing(machine, now);
            return record && record->is_well_formed() ? record : std::nullopt;
        },
        [](const auto& record) { return envelope::pack_member_record(record).size(); });
    return records;
}

}  // namespace jetway::router
