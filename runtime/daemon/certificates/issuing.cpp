#include "runtime/daemon/certificates/issuing.h"

#include <algorithm>

#include "envelope/digest.h"
#include "protocols/enrollment/validity.h"

namespace jetway::daemon {

void Issuing::configure(std::optional<CaFolder> folder, base::Duration lifetime) {
    folder_ = std::move(folder);
    lifetime_ = lifetime;
    issued_.clear();
    if (!folder_) {
        sessions_.clear();
        return;
    }
    issued_ = folder_->certificates();
    of_former_ca_ = folder_->of_former_ca(folder_->machines());
    if (const base::Result<io::Issuer> issuer = folder_->issuer(); !issuer) {
        carriers_.report({base::Report::Level::error,
                          "can't issue certificates",
                          {{"why", issuer.error().detail}}});
    }
}

void Issuing::accept(std::unique_ptr<io::Stream> stream) {
    const std::string& peer = stream->peer_name();
    const auto session =
        sessions_.insert(sessions_.end(), {.address = peer.substr(0, peer.rfind(':'))});
    session->channel = std::make_unique<EnrollChannel>(
        carriers_.loop(), std::move(stream),
        [this, session](const base::Result<enrollment::Message>& message) {
            if (!message) {
                session->channel->refuse(message.error());
            }
            if (!message || !on_message(*session, *message)) {
                sessions_.erase(session);
            }
        });
    if (sessions_.size() > sessions_max) {
        // The oldest one of the greediest address gives way.
        const auto greediest = std::ranges::max_element(sessions_, {}, [this](const Session& one) {
            return std::ranges::count(sessions_, one.address, &Session::address);
        });
        refuse(*greediest, {"overloaded", "too many machines are joining at once: try again"});
        sessions_.erase(greediest);
    }
}

void Issuing::refuse(Session& session, const base::Error& why) {
    const bool is_member = session.channel->stream().peer_certificate() != nullptr;
    carriers_.router().note_limit(is_member ? "renewals" : "joins", session.address, why.detail,
                                  carriers_.loop().now());
    session.channel->refuse(why);
}

bool Issuing::on_message(Session& session, const enrollment::Message& message) {
    const base::Instant now = carriers_.loop().now();
    const io::Certificate* member = session.channel->stream().peer_certificate();
    base::Result<enrollment::Message> answer = base::Error{"bad-frame", "unexpected request"};
    if (!folder_) {
        answer = base::Error{"forbidden", "this machine is not the `security.issuer`"};
    } else if (!throttle_.allows(session.address, now) && member == nullptr) {
        answer = base::Error{"overloaded",
                             "too many attempts from this address have failed: try "
                             "again in a minute"};
    } else if (message.request == "ca" && !std::exchange(session.has_sent_ca, true)) {
        const base::Result<std::string> ca = folder_->ca_text();
        if (ca) {
            session.channel->send({.ca = *ca, .time = std::to_string(unix_seconds())});
            return true;
        }
        answer = ca.error();
    } else if (message.request == "join" && member == nullptr) {
        answer = join(message);
    } else if (message.request == "renew" && member != nullptr) {
        const base::Result<std::string> certificate = renew(*member, message.csr);
        answer = certificate ? base::Result<enrollment::Message>({.certificate = *certificate})
                             : certificate.error();
    }
    if (!answer) {
        throttle_.note_failure(session.address, now);
        refuse(session, answer.error());
        return false;
    }
    if (member == nullptr) {
        carriers_.report({base::Report::Level::info,
                          "machine joined",
                          {{"machine", answer->machine}, {"address", session.address}}});
    }
    session.channel->finish(*answer);
    return false;
}

base::Result<enrollment::Message> Issuing::join(const enrollment::Message& message) {
    base::Result<enrollment::Invitation> invitation = folder_->invitation(message.secret);
    if (!invitation) {
        return invitation.error();
    }
    const base::Result<std::string> name =
        enrollment::admit(*invitation, message.machine, message.host, unix_seconds());
    if (!name) {
        return name.error();
    }
    if (const auto free = folder_->check_name_is_free(*name, revocations()); !free) {
        return free.error();
    }
    const router::NewestDocument& mesh = carriers_.router().records().document();
    if (message.large_mesh.empty() && mesh.held() &&
        mesh.held()->text.size() > envelope::MeshDocument::legacy_text_bytes_max) {
        return base::Error{"too-large", "this mesh's mesh.yml needs Jetway 0.3.0: upgrade first"};
    }
    if (mesh.is_in_doubt()) {
        return base::Error{
            "forbidden",
            "the issuer's copy of the mesh configuration is damaged, so this machine "
            "would have no rules: run `jetway apply` at the issuer"};
    }
    const base::Result<std::string> certificate =
        certify({.name = *name, .names = {*name}, .addresses = {}}, message.csr);
    if (!certificate) {
        return certificate.error();
    }
    --invitation->uses_left;
    base::Result<void> stored = folder_->store_invitation(message.secret, *invitation);
    stored = stored ? store(*name, *certificate) : stored;
    if (!stored) {
        return stored.error();
    }
    return enrollment::Message{
        .machine = *name,
        .certificate = *certificate,
        .mesh = mesh.held() ? envelope::base64(envelope::pack_mesh_document(*mesh.held())) : ""};
}

base::Result<std::string> Issuing::renew(const io::Certificate& present, const std::string& csr) {
    const std::string machine = present.subject();
    if (present.names.empty() || !enrollment::check_machine_name(machine) ||
        is_revoked(present, revocations())) {
        return base::Error{"forbidden",
                           "the certificate of " + machine + " is revoked, or no machine's"};
    }
    if (const std::optional<io::Certificate> latest = folder_->certificate(machine);
        latest && latest->key != present.key && latest->not_before >= present.not_before) {
        return base::Error{"forbidden", machine + " has got a newer certificate with another key"};
    }
    base::Result<std::string> certificate =
        certify({.name = machine, .names = present.names, .addresses = present.addresses}, csr);
    if (!certificate) {
        return certificate;
    }
    if (io::parse_certificate(*certificate)->key != present.key) {
        return base::Error{"forbidden", "a renewal must keep the key"};
    }
    const base::Result<void> stored = store(machine, *certificate);
    return stored ? certificate : stored.error();
}

base::Result<std::string> Issuing::certify(io::Issuer::Request request,
                                           const std::string& csr) const {
    const base::Result<io::Issuer> issuer = folder_->issuer();
    if (!issuer) {
        return issuer.error();
    }
    const enrollment::Validity validity = enrollment::new_validity(unix_seconds(), lifetime_);
    request.from = enrollment::after_revocations(revocations(), request.name, validity.from);
    request.until = std::min(validity.until, issuer->certificate().not_after);
    return issuer->certify(request, csr);
}

base::Result<void> Issuing::store(const std::string& machine, const std::string& certificate) {
    base::Result<void> stored = folder_->store_certificate(machine, certificate);
    if (stored) {
        issued_.insert_or_assign(machine, *io::parse_certificate(certificate));
        of_former_ca_.erase(machine);
        of_former_ca_.merge(folder_->of_former_ca({machine}));
    }
    return stored;
}

std::vector<envelope::Revocation> Issuing::revocations() const {
    std::vector<envelope::Revocation> all;
    for (const auto& [statement, revocation] : carriers_.router().revocations().all()) {
        all.push_back(revocation);
    }
    return all;
}

std::map<std::string, router::ProcessFigures::Issued> Issuing::issued() const {
    const std::vector<envelope::Revocation> revoked = revocations();
    std::map<std::string, router::ProcessFigures::Issued> all;
    for (const auto& [machine, certificate] : issued_) {
        if (!is_revoked(certificate, revoked)) {
            all[machine] = {1'000 * certificate.not_after, of_former_ca_.contains(machine)};
        }
    }
    return all;
}

}  // namespace jetway::daemon
