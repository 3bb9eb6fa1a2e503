#include "runtime/daemon/certificates/member_index.h"

#include <algorithm>

#include "base/spelling.h"
#include "envelope/digest.h"

namespace jetway::daemon {

namespace {

// The first time that isn't covered.
std::int64_t first_uncovered(const std::function<bool(std::int64_t)>& is_covered) {
    std::int64_t low = 0;
    for (std::int64_t high = is_covered(0) ? std::int64_t{1} << 37U : 0; low < high;) {
        if (const std::int64_t middle = (low + high) / 2; is_covered(middle)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

}  // namespace

enrollment::Member member_of(const io::Certificate& certificate) {
    enrollment::Member member{.key = certificate.key,
                              .validity = {certificate.not_before, certificate.not_after},
                              .claims = envelope::read_claims(certificate.uris)};
    if (!certificate.names.empty()) {
        member.name = certificate.names.front();
        member.hosts.assign(certificate.names.begin() + 1, certificate.names.end());
    }
    std::ranges::copy(certificate.hosts, std::back_inserter(member.hosts));
    std::ranges::copy(certificate.addresses, std::back_inserter(member.hosts));
    return member;
}

io::Issuer::Request request_for(const enrollment::Member& member, const io::Certificate* earlier) {
    io::Issuer::Request request = machine_request(member.name, member.hosts);
    if (earlier != nullptr) {
        request.names = earlier->names;
        request.addresses = earlier->addresses;
        request.hosts = earlier->hosts;
    }
    request.from = member.validity.from;
    request.until = member.validity.until;
    request.uris = envelope::claim_uris(member.claims);
    request.is_confined = member.claims.limits.has_value();
    return request;
}

std::vector<std::string> MemberIndex::list() {
    const base::Result<std::string> cas = folder_.ca_text();
    const auto trust = cas ? io::TlsContext::trusting(*cas) : cas.error();
    trust_ = trust ? *trust : nullptr;
    ca_digest_ = cas ? envelope::sha256_hex(base::as_bytes(*cas)) : "";
    for (const std::string& machine : folder_.machines()) {
        names_.emplace(base::lower_case(machine), machine);
    }
    std::vector<std::string> machines;
    machines.reserve(names_.size());
    for (const auto& [lower, machine] : names_) {
        machines.push_back(machine);
    }
    return machines;
}

void MemberIndex::forget(const std::string& machine) {
    names_.erase({base::lower_case(machine), machine});
    if (const auto entry = entries_.extract(machine)) {
        keys_and_hosts_.erase({entry.mapped().member.key, machine});
        for (const std::string& host : entry.mapped().member.hosts) {
            keys_and_hosts_.erase({base::lower_case(host), machine});
        }
    }
}

const MemberIndex::Entry* MemberIndex::read(const std::string& machine) {
    const base::Result<std::string> pem = folder_.certificate_text(machine);
    const std::uint64_t digest =
        pem ? envelope::first_of_sha256(base::as_bytes(ca_digest_ + *pem)) : 0;
    // A file that can't be read at the moment keeps its name taken.
    if (const auto known = entries_.find(machine);
        known != entries_.end() &&
        (pem ? known->second.digest == digest : pem.error().code != "ENOENT")) {
        return &known->second;
    }
    forget(machine);
    const auto certificate = pem ? io::parse_certificate(*pem) : pem.error();
    if (!certificate) {
        return nullptr;
    }
    Entry entry{.member = member_of(*certificate), .digest = digest};
    if (trust_ && revocations_.find(peer_certificate(*certificate)) == nullptr) {
        entry.is_of_former_ca = !trust_->has_newest_issuer_of(*pem);
        entry.member.is_of_removed_ca = entry.is_of_former_ca && !trust_->has_issuer_of(*pem);
    }
    names_.emplace(base::lower_case(machine), machine);
    keys_and_hosts_.emplace(entry.member.key, machine);
    for (const std::string& host : entry.member.hosts) {
        keys_and_hosts_.emplace(base::lower_case(host), machine);
    }
    return &entries_.emplace(machine, std::move(entry)).first->second;
}

void MemberIndex::read_all() {
    for (const std::string& machine : list()) {
        read(machine);
    }
}

std::vector<enrollment::Member> MemberIndex::find(const Terms& terms, const std::string& term) {
    const std::string lower = base::lower_case(term);
    const Terms found(terms.lower_bound({lower, ""}), terms.lower_bound({lower + '\0', ""}));
    std::vector<enrollment::Member> members;
    for (const auto& one : found) {
        if (const Entry* entry = read(one.second); entry != nullptr && terms.contains(one)) {
            members.push_back(entry->member);
        }
    }
    return members;
}

std::optional<enrollment::Member> MemberIndex::verify(const std::string& pem) const {
    if (pem.empty() || !trust_ || !trust_->has_issuer_of(pem)) {
        return std::nullopt;
    }
    return member_of(*io::parse_certificate(pem));
}

enrollment::Facts MemberIndex::facts() {
    enrollment::Facts facts{.now = unix_seconds(), .date_text = io::date_and_time_of};
    facts.member_named = [this](const std::string& name) {
        if (enrollment::check_machine_name(name)) {
            read(name);  // it may be newer than the list
        }
        const std::vector<enrollment::Member> all = find(names_, name);
        const auto latest =
            std::ranges::max_element(all, {}, [](const auto& one) { return one.validity.from; });
        return latest != all.end() ? std::optional(*latest) : std::nullopt;
    };
    facts.members_with = [this](const std::string& term) { return find(keys_and_hosts_, term); };
    facts.name_revoked_before = [this](const std::string& name) {
        const std::optional<std::int64_t> until = revocations_.revoked_until(name);
        return until ? *until + 1 : 0;
    };
    facts.key_revoked_before = [this](const std::string& key) {
        return first_uncovered(
            [&](std::int64_t from) { return revocations_.has_claim(key, from); });
    };
    return facts;
}

}  // namespace jetway::daemon
