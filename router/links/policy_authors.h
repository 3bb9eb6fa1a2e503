// PolicyAuthors: signs this machine's policy records, and checks who has signed the others. Routers
// need that only while `mesh.yml` has `policy_authors: owners`.
#pragma once

#include "router/connections/options.h"
#include "router/links/record_keys.h"
#include "router/links/revocations.h"

namespace jetway::router {

class PolicyAuthors {
public:
    // All of these must outlive this object.
    PolicyAuthors(const Options& options, const RecordKeys& keys, const Revocations& revocations)
        : options_(options), keys_(keys), revocations_(revocations) {}

    bool are_checked() const { return options_.shared_policies.are_restricted; }
    bool may_set(const envelope::PolicyRecord& record) const {
        return options_.shared_policies.may_set(options_.access, record.service, record.set_at);
    }
    // True if this machine has made the record, and was allowed to.
    bool is_ours(const envelope::PolicyRecord& record) const {
        return record.set_at == options_.machine && may_set(record);
    }
    base::Bytes prove(const envelope::PolicyRecord& record) const {
        return keys_.prove(envelope::policy_statement(record));
    }

    // The certificate with which the record's author has signed it. Nothing if the record has no
    // such signature, or if the author is revoked or may not set that policy.
    std::optional<PeerCertificate> author_of(const envelope::PolicyRecord& record) const {
        std::optional<PeerCertificate> author =
            may_set(record) && !record.proof.empty()
                ? keys_.author(envelope::policy_statement(record), record.proof)
                : std::nullopt;
        return author && is_certificate_of(*author, record.set_at) &&
                       revocations_.find(*author) == nullptr &&
                       !revocations_.may_be_forgotten(*author, keys_.own)
                   ? author
                   : std::nullopt;
    }

private:
    const Options& options_;
    const RecordKeys& keys_;
    const Revocations& revocations_;
};

}  // namespace jetway::router
