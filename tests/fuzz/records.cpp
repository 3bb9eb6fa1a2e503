// RECORDS, and the files that keep records: what was read, written and read again is the same.
#include "envelope/records.h"

#include "config/state_files.h"
#include "envelope/revocation_expiry.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/targets.h"

namespace jetway::fuzz {

void records(base::ByteView bytes) {
    if (const auto read = envelope::read_records(bytes)) {
        base::Bytes again;
        envelope::append_records(again, *read);
        const auto same = envelope::read_records(again);
        ensure(same && same->digest == read->digest && same->policies == read->policies &&
                   same->mesh == read->mesh && same->mesh_version == read->mesh_version &&
                   same->members == read->members &&
                   same->revocations.size() == read->revocations.size(),
               "RECORDS comes back as it was");
        const services::Decisions decisions{.policies = read->policies};
        const auto stored = config::parse_decisions(config::decisions_text(decisions));
        ensure(stored && *stored == decisions, "a policy from a neighbour can be stored");
        ensure(config::parse_revocations(config::revocations_text(read->revocations)).has_value(),
               "a revocation from a neighbour can be stored");
        ensure(config::parse_members(config::members_text({read->members, {}})).has_value(),
               "a member from a neighbour can be stored");
    }
    const std::string key = std::string(32, '0') + std::string(base::as_text(bytes).substr(0, 32));
    if (const auto expiry = envelope::expiry_of({.keys = {key}})) {
        ensure(envelope::expiry_key(*expiry) == key, "an expiry has one spelling");
    }
    const auto ages = config::read_revocation_ages(base::as_text(bytes));
    ensure(config::read_revocation_ages(config::revocation_ages_text(ages)) == ages,
           "ages come back as they were");
    const auto salvaged = config::salvage_decisions(base::as_text(bytes));
    ensure(config::parse_decisions(config::decisions_text(salvaged)).has_value(),
           "what is salvaged from a file can be stored");
    if (const auto members = config::parse_members(base::as_text(bytes))) {
        const auto same = config::parse_members(config::members_text(*members));
        ensure(same && *same == *members, "members come back as they were");
    }
    if (const auto decisions = config::parse_decisions(base::as_text(bytes))) {
        const auto same = config::parse_decisions(config::decisions_text(*decisions));
        ensure(same && *same == *decisions, "decisions come back as they were");
    }
    if (const auto revocations = config::parse_revocations(base::as_text(bytes))) {
        const auto same = config::parse_revocations(config::revocations_text(*revocations));
        ensure(same && same->size() == revocations->size(), "revocations come back as they were");
    }
}

}  // namespace jetway::fuzz
