// The part of Server that gives the certificates to all who need them.
#include "runtime/daemon/certificates/certificates.h"
#include "runtime/daemon/server.h"
#include "runtime/io/tls/proof.h"

namespace jetway::daemon {

namespace {

router::RecordKeys record_keys(const std::shared_ptr<const io::TlsContext>& tls) {
    if (!tls) {
        return {};
    }
    return {.ca_number =
                [tls](base::ByteView statement, base::ByteView signature) {
                    return tls->signing_ca(statement, signature);
                },
            .prove = [tls](base::ByteView statement) { return io::make_proof(*tls, statement); },
            .author = [tls](base::ByteView statement,
                            base::ByteView proof) -> std::optional<router::PeerCertificate> {
                const std::optional<io::Certificate> signer =
                    io::check_proof(*tls, statement, proof);
                if (!signer) {
                    return std::nullopt;
                }
                return peer_certificate(*signer);
            },
            .own = tls->own() ? peer_certificate(*tls->own()) : router::PeerCertificate(),
            .unix_seconds = unix_seconds};
}

}  // namespace

void Server::use_certificates(std::shared_ptr<const io::TlsContext> tls) {
    const config::MachineConfig& machine = options_.machine;
    tls_ = std::move(tls);
    carriers_.set_tls(tls_);
    // A machine that has certificates only for tunnels still dials plain seeds.
    discovery_.set_tls(config::uses_tls(machine) ? tls_ : nullptr);
    end_to_end_.set_tls(tls_);
    renewal_.configure(machine.security.issuer, certificate_files(machine, options_.folder), tls_);
    router_.set_revocation_check([tls = tls_](const envelope::Revocation& revocation) {
        return tls && !tls->is_from_secret() &&
               tls->is_signed_by_ca(revocation.statement, revocation.signature);
    });
    router_.set_keys(record_keys(tls_), loop_.now());
    report_validity();
}

void Server::configure_issuer() {
    const CaFolder folder(io::folder_of(certificate_files(options_.machine, options_.folder).ca));
    const router::PeerCertificate own =
        tls_ ? peer_certificate(*tls_->own()) : router::PeerCertificate();
    issuer_role_.configure(options_.machine, folder, own);
    mesh_config_.configure(own_config_, options_.folder,
                           issuer_role_.is_issuer() ? std::optional(folder) : std::nullopt,
                           own.claims.is_ephemeral);
}

void Server::report_validity() {
    constexpr base::Duration report_interval = std::chrono::hours(24);
    validity_timer_.cancel();
    if (tls_ && tls_->is_from_secret()) {
        report(
            {base::Report::Level::info, "links are encrypted", {{"secret", tls_->secret_place()}}});
    } else if (tls_) {
        report(validity(*tls_->own(), unix_seconds(), !options_.machine.security.issuer.empty()));
        if (const auto& ca = tls_->own_ca(); ca && ca_ends_soon(*tls_, unix_seconds())) {
            report(ca_warning(*ca));
        }
        validity_timer_.set(loop_.now() + report_interval);
    }
}

}  // namespace jetway::daemon
