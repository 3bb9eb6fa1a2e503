// RecordExchange: floods records to all routers (docs/protocol.md, "RECORDS").
//
//   a link comes up or resumes ──► each end sends its digest ──► they differ: each sends all it has
//   a record is news here ───────► it goes to all neighbours
//
// Promises: routers that are connected end up with the same records. A link has at most one frame
// of records in its queue. Left to others: which record wins, and what follows from it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "router/connections/connection.h"
#include "router/links/neighbour.h"
#include "router/links/newest_document.h"
#include "router/links/revocations.h"
#include "router/links/roster.h"
#include "router/services/policy_settings.h"

namespace jetway::router {

class RecordExchange {
public:
    // All of these must outlive this object.
    RecordExchange(ConnectionTable& connections, const NeighbourTable& neighbours,
                   const Revocations& revocations, const services::PolicySettings& policies,
                   const NewestDocument& document, const Roster& roster)
        : connections_(connections),
          neighbours_(neighbours),
          revocations_(revocations),
          policies_(policies),
          document_(document),
          roster_(roster) {}

    // Compares the records with a neighbour's. Call it for each new connection of a link.
    void compare(const Neighbour& neighbour);
    void on_link_down(LinkId link) {
        outboxes_.erase(link);
        received_parts_.erase(link);
    }
    bool on_digest(LinkId link, std::uint64_t theirs);  // true if it differs
    void on_mesh_version(LinkId link, const envelope::MeshVersion& theirs, base::Instant now);
    // Returns the packed mesh configuration with its last part, and no bytes before.
    base::Result<base::Bytes> on_mesh_part(LinkId link, const envelope::MeshPart& part);
    // That neighbour has our mesh configuration, so the rest of it needn't be sent.
    void on_same_document(LinkId link);

    // Call these when a record was added or replaced here.
    void spread(const envelope::Revocation& revocation);
    void spread_policy(const std::string& service);
    void spread_document();
    void spread_member(const std::string& machine);
    // Call it when a record was dropped here, or when records that were refused may count now.
    void compare_all();

    void end_turn(base::Instant now) {
        if (!outboxes_.empty()) {
            send(now);
        }
    }
    bool has_unsent() const { return !outboxes_.empty(); }

private:
    struct Outbox {
        bool owes_digest = false;
        bool owes_all = false;
        bool owes_document = false;
        std::set<base::Bytes> revocations;  // their statements
        std::set<std::string> policies;     // their services
        std::set<std::string> members;
        std::shared_ptr<const base::Bytes> document;  // while it is sent in parts
        std::size_t document_sent = 0;
        std::uint64_t sent_until = 0;  // the connection's `bytes_out` after the last frame

        bool has_records() const {
            return !revocations.empty() || !policies.empty() || !members.empty() || owes_document;
        }
    };

    template <typename Add>
    void add_to_all(const Add& add);
    std::uint64_t digest();
    std::shared_ptr<const base::Bytes> packed_document();
    void send(base::Instant now);
    bool send_next(const Neighbour& to, Outbox& outbox, base::Instant now);
    envelope::Records take_records(Outbox& outbox, std::size_t frame_bytes_max, base::Instant now);

    ConnectionTable& connections_;
    const NeighbourTable& neighbours_;
    const Revocations& revocations_;
    const services::PolicySettings& policies_;
    const NewestDocument& document_;
    const Roster& roster_;
    std::map<LinkId, Outbox> outboxes_;  // only of links with something to send
    std::map<LinkId, base::Bytes> received_parts_;
    std::weak_ptr<const base::Bytes> packed_document_;  // one copy for all outboxes
    std::optional<std::uint64_t> digest_;               // of the policies
};

}  // namespace jetway::router
