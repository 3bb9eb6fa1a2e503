#include "sim/world/host_records.h"

#include <sstream>

#include "config/shared_config.h"
#include "envelope/digest.h"

namespace jetway::sim {

namespace {

base::Bytes simulated_signature(const std::string& signer, base::ByteView statement) {
    const std::string text = signer + " " + envelope::sha256_hex(statement);
    return {text.begin(), text.end()};
}

router::RecordKeys simulated_keys(const std::string& machine) {
    return {
        .ca_number =
            [](base::ByteView statement, base::ByteView signature) {
                return std::size_t{
                    std::ranges::equal(signature, HostRecords::ca_signature_of(statement))};
            },
        .prove =
            [machine](base::ByteView statement) { return simulated_signature(machine, statement); },
        .author = [](base::ByteView statement,
                     base::ByteView proof) -> std::optional<router::PeerCertificate> {
            const std::string signer(
                base::as_text(proof).substr(0, base::as_text(proof).find(' ')));
            if (!std::ranges::equal(proof, simulated_signature(signer, statement))) {
                return std::nullopt;
            }
            return router::PeerCertificate{.names = {signer}, .key = "key of " + signer};
        }};
}

}  // namespace

base::Bytes HostRecords::ca_signature_of(base::ByteView statement) {
    return simulated_signature("the CA", statement);
}

// A proof is a line with the CA's name and the statement's hash, and then the certificate's fields.
router::RecordKeys HostRecords::keys_of(const router::PeerCertificate& own,
                                        const std::function<std::int64_t()>& unix_seconds,
                                        const std::string& ca) {
    router::RecordKeys keys = simulated_keys(own.names.front());
    keys.own = own;
    keys.unix_seconds = unix_seconds;
    keys.prove = [own, ca](base::ByteView statement) {
        std::ostringstream fields;
        fields << '\n'
               << own.names.front() << ' ' << own.key << ' ' << own.not_before << ' '
               << own.not_after;
        for (const std::string& uri : envelope::claim_uris(own.claims)) {
            fields << ' ' << uri;
        }
        base::Bytes proof = simulated_signature(ca, statement);
        base::append(proof, base::as_bytes(fields.str()));
        return proof;
    };
    keys.author = [](base::ByteView statement, base::ByteView proof) {
        std::istringstream fields{std::string(base::as_text(proof))};
        std::string signature;
        router::PeerCertificate signer{.names = {""}};
        std::getline(fields, signature) >> signer.names.front() >> signer.key >>
            signer.not_before >> signer.not_after;
        std::vector<std::string> uris;
        for (std::string uri; fields >> uri;) {
            uris.push_back(uri);
        }
        signer.claims = envelope::read_claims(uris);
        return signature == base::as_text(ca_signature_of(statement)) ? std::optional(signer)
                                                                      : std::nullopt;
    };
    return keys;
}

void HostRecords::on_start(router::Router& router, const router::Options& own,
                           discovery::Membership* membership, base::Instant now) {
    router::MeshRecords& records = router.records(now);
    router.set_keys(keys_ ? *keys_ : simulated_keys(own.machine), now);
    if (!obeyed_.empty() || is_damaged_) {
        records.restore({obeyed_.end() - (obeyed_.empty() ? 0 : 1), obeyed_.end()}, is_damaged_);
        on_new_document(router, own, now);
    }
    records.restore(members_, now);
    if (membership != nullptr) {
        membership->restore(reached_, now);
    }
}

void HostRecords::on_new_document(router::Router& router, const router::Options& own,
                                  base::Instant now) {
    const router::NewestDocument& newest = router.records().document();
    is_damaged_ = newest.is_in_doubt();
    if (!is_damaged_ && (obeyed_.empty() || obeyed_.back() != newest.held())) {
        obeyed_.push_back(*newest.held());
    }
    config::MachineConfig machine;
    machine.name = own.machine;
    machine.router = own;
    machine.security.issuer = "any";  // so it has certificates
    router::Options options =
        config::SharedConfig(newest.held(), is_damaged_ ? "its copy is damaged" : "")
            .combine(std::move(machine))
            .router;
    options.links = router.options().links;
    router.reconfigure(std::move(options), now);
}

void HostRecords::on_end(const router::Router& router, const discovery::Membership* membership,
                         base::Instant now) {
    members_ = router.records().roster().all(now);
    if (membership != nullptr) {
        reached_ = membership->reached();
    }
}

void HostRecords::damage_document() {
    obeyed_.clear();
    is_damaged_ = true;
}

void HostRecords::replace_document(const envelope::MeshDocument& backup) {
    obeyed_ = {backup};
    is_damaged_ = false;
}

}  // namespace jetway::sim
