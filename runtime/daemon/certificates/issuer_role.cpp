#include "runtime/daemon/certificates/issuer_role.h"

#include "envelope/digest.h"
#include "runtime/io/files/file.h"

namespace jetway::daemon {

namespace {
constexpr const char* revoked_problem = "this machine is revoked, so it issues no certificates";
}  // namespace

void IssuerRole::configure(const config::MachineConfig& machine, CaFolder folder,
                           router::PeerCertificate own) {
    folder_ = std::move(folder);
    own_ = std::move(own);
    // A promoted standby keeps the lifetime of its issuer, unless its own file has one.
    written_lifetime_ =
        machine.written.contains("security.lifetime") || machine.security.issuer == machine.name
            ? std::optional(machine.security.lifetime)
            : std::nullopt;
    appointment_ = {.issuer = machine.security.issuer,
                    .lifetime_seconds = static_cast<std::uint64_t>(machine.security.lifetime /
                                                                   std::chrono::seconds(1))};
    if (!appointment_.issuer.empty() && !own_.claims.is_ephemeral) {
        appointment_ = folder_.appointment().value_or(appointment_);
    }

    record_.reset();
    revocations_digest_ = 0;
    is_outdated_ = true;
    review();
    timer_.set(carriers_.loop().now());  // at a start, the stored revocations come later
    signatures_cursor_.clear();
    signatures_timer_.set(appointment_.issuer.empty() ? base::never : carriers_.loop().now());
}

void IssuerRole::check_signatures() {
    if (carriers_.router().records(carriers_.loop().now()).check_signatures(signatures_cursor_)) {
        signatures_timer_.set(carriers_.loop().fresh_now() + std::chrono::milliseconds(10));
    }
}

void IssuerRole::on_records() {
    issuing_.on_records();
    if (carriers_.router().revocations().digest() != revocations_digest_) {
        timer_.set(carriers_.loop().now());
    }
}

IssuerRole::Role IssuerRole::wanted_role() const {
    const std::string& self = carriers_.router().options().machine;
    if (is_revoked_) {
        return Role::member;
    }
    if (appointment_.issuer == self) {
        return Role::issuer;
    }
    return appointment_.is_standby(self, own_.key) && !io::is_missing(folder_.consent_path())
               ? Role::standby
               : Role::member;
}

void IssuerRole::review() {
    const router::Revocations& revocations = carriers_.router().revocations();
    if (std::exchange(revocations_digest_, revocations.digest()) != revocations.digest() &&
        !appointment_.issuer.empty()) {
        is_revoked_ = carriers_.router().records().is_self_revoked();
        for (const auto& [statement, record] : revocations.all()) {
            const std::optional<enrollment::Appointment> read =
                enrollment::read_appointment(record);
            if (read && (record_ ? *read > appointment_ : *read >= appointment_) &&
                revocations.is_signed(record)) {
                appointment_ = *read;
                record_ = record;
                is_outdated_ = true;
            }
        }
    }
    if (follower_ && follower_->uses_disk()) {
        return timer_.set(carriers_.loop().now() + std::chrono::milliseconds(20));
    }
    if (is_outdated_ || wanted_role() != role_) {
        take_role();
    }
    // A standby's administrator can withdraw the consent, or give it again.
    if (is_outdated_ || appointment_.standby == carriers_.router().options().machine) {
        timer_.set_next_poll(std::chrono::seconds(1));
    }
}

void IssuerRole::take_role() {
    const Role wanted = wanted_role();
    source_.reset();
    follower_.reset();
    const base::Result<void> prepared = prepare_folder(wanted);
    problem_ = prepared ? "" : prepared.error().detail;
    is_outdated_ = !prepared;
    if (is_revoked_ && role_ != Role::member) {
        carriers_.report(
            {base::Report::Level::error, "can't issue certificates", {{"why", revoked_problem}}});
    }
    carriers_.router().records(carriers_.loop().now()).set_holds_ca_key(wanted != Role::member);
    const Role before = std::exchange(role_, prepared || wanted == role_ ? wanted : Role::member);
    since_unix_ms_ = static_cast<std::int64_t>(io::wall_clock_ms());
    if (role_ == Role::issuer && !appointment_.standby.empty()) {
        source_.emplace(carriers_, folder_, appointment_.standby, [this] { configure_issuing(); });
    }
    if (role_ == Role::standby) {
        follower_.emplace(carriers_, end_to_end_, folder_, appointment_.issuer,
                          [this](bool is_current) {
                              if (is_current && !issuing_.is_on()) {
                                  configure_issuing();
                              }
                              if (is_current) {
                                  issuing_.on_copy_updated();
                                  announce_consent(true);
                              }
                          });
    }
    configure_issuing();
    if (role_ != before && appointment_.serial > 0) {
        carriers_.report({base::Report::Level::info,
                          "issuer appointed",
                          {{"issuer", appointment_.issuer}, {"standby", appointment_.standby}}});
    }
    on_change_();
    sign_again();
}

base::Result<void> IssuerRole::prepare_folder(Role role) {
    if ((appointment_.serial == 0 && !is_revoked_) || own_.claims.is_ephemeral) {
        return {};
    }
    // Giving up a key comes first, because it works on a full disk, too.
    base::Result<void> done;
    const bool has_key = !io::is_missing(folder_.path("ca.key"));
    if (role != Role::issuer && has_key && (appointment_.promotions > 0 || is_revoked_)) {
        done = io::rename_file(folder_.path("ca.key"), folder_.path("ca.key.former"));
    }
    if (role == Role::member && !is_revoked_ &&
        appointment_.is_standby(carriers_.router().options().machine, own_.key)) {
        announce_consent(false);
    }
    const auto sample =
        role == Role::standby ? folder_.standby_copy().sign(appointment_) : base::Error{};
    const bool is_of_former_ca = sample && !carriers_.router().revocations().is_signed(*sample);
    std::error_code failed;
    if (role == Role::member || is_of_former_ca) {
        std::filesystem::remove_all(folder_.path("standby"), failed);
    }
    if (failed && is_of_former_ca) {
        return base::Error{"EIO", "can't delete the copy of a former CA: " + failed.message()};
    }
    if (done && record_ && folder_.appointment() != appointment_) {
        done = io::write_file(folder_.path("appointment"),
                              envelope::base64(envelope::pack_revocation(*record_)) + "\n", 0644);
    }
    if (done && role == Role::issuer && !io::is_missing(folder_.standby_copy().path("ca.key"))) {
        std::vector<envelope::Revocation> all;
        for (const auto& [statement, record] : carriers_.router().revocations().all()) {
            all.push_back(record);
        }
        done = record_ ? adopt_copy(folder_, appointment_.issuer, all)
                       : base::Error{"no-route", "it waits for the revocations"};
    }
    if (done && role == Role::issuer) {
        std::filesystem::remove_all(folder_.path("standby"), failed);
    }
    return done;
}

void IssuerRole::configure_issuing() {
    const base::Duration appointed = std::chrono::seconds(appointment_.lifetime_seconds);
    IssuerPartner partner{
        .appointment = record_ ? envelope::base64(envelope::pack_revocation(*record_)) : "",
        .is_standby = role_ == Role::standby};
    if (source_) {
        partner.standby_heard_at = [this] { return source_ ? source_->heard_at() : 0; };
    }
    if (role_ == Role::issuer) {
        return issuing_.configure(folder_, written_lifetime_.value_or(appointed), partner);
    }
    const CaFolder copy = folder_.standby_copy();
    issuing_.configure(partner.is_standby && copied_at(copy) ? std::optional(copy) : std::nullopt,
                       appointed, partner);
}

// The appointment must outlast a change of the CA, and tell the standby of a new lifetime.
void IssuerRole::sign_again() {
    const base::Result<io::Issuer> ca = is_issuer() && record_ ? folder_.issuer() : base::Error{};
    enrollment::Appointment next = appointment_;
    if (written_lifetime_) {
        next.lifetime_seconds =
            static_cast<std::uint64_t>(*written_lifetime_ / std::chrono::seconds(1));
    }
    if (!ca || (next == appointment_ && ca->has_signed(record_->statement, record_->signature))) {
        return;
    }
    ++next.serial;
    const base::Result<envelope::Revocation> record = folder_.sign(next);
    const base::Result<void> done =
        record ? carriers_.router().revoke(*record, carriers_.loop().now()) : record.error();
    problem_ = done ? problem_ : done.error().detail;
    on_records();
}

std::uint64_t IssuerRole::consent_notices() const {
    std::uint64_t count = 0;
    while (carriers_.router().revocations().all().contains(
        enrollment::consent_notice(appointment_, count + 1).statement)) {
        ++count;
    }
    return count;
}

// The issuer may be off, so the standby itself tells the members whether they can count on it.
void IssuerRole::announce_consent(bool consents) {
    const std::uint64_t count = consent_notices();
    if (consents == (count % 2 == 0)) {
        return;
    }
    envelope::Revocation notice = enrollment::consent_notice(appointment_, count + 1);
    const base::Result<io::Issuer> ca = folder_.standby_copy().issuer();
    if (const auto signature = ca ? ca->sign(notice.statement) : ca.error()) {
        notice.signature = *signature;
        static_cast<void>(carriers_.router().revoke(notice, carriers_.loop().now()));
    }
}

void IssuerRole::accept(std::unique_ptr<io::Stream> stream) {
    const io::Certificate& peer = *stream->peer_certificate();
    if (source_ && appointment_.is_standby(peer.subject(), peer.key) &&
        !carriers_.router().revocations().why_revoked(peer_certificate(peer))) {
        return source_->accept(std::move(stream));
    }
    const base::Error why{"forbidden", peer.subject() + " is not the standby of this machine"};
    carriers_.router().note_limit("renewals", peer.subject(), why.detail, carriers_.loop().now());
    EnrollChannel(carriers_.loop(), std::move(stream), {}).refuse(why);
}

std::vector<std::string> IssuerRole::reachable_issuers() const {
    std::vector<std::string> sound;
    std::vector<std::string> suspect;
    for (const std::string& machine : {appointment_.issuer, appointment_.standby}) {
        if (const gossip::LearnedRoute* route = carriers_.router().gossip().selected(machine)) {
            (gossip::is_suspect(route->cost) ? suspect : sound).push_back(machine);
        } else if (machine == carriers_.router().options().machine && issuing_.is_on()) {
            sound.push_back(machine);
        }
    }
    return sound.empty() ? suspect : sound;
}

router::ProcessFigures::IssuerState IssuerRole::state() const {
    const auto can_renew_at = [this](const std::string& machine) {
        return machine == appointment_.issuer || consent_notices() % 2 == 0;
    };
    router::ProcessFigures::IssuerState state{
        .standby = appointment_.standby,
        .can_renew = std::ranges::any_of(reachable_issuers(), can_renew_at),
        .is_issuing = issuing_.is_on(),
        .problem = follower_ && problem_.empty() ? follower_->problem() : problem_};
    if (is_revoked_ || state.problem.empty()) {
        state.problem = is_revoked_ ? revoked_problem : issuing_.problem();
    }
    state.accepts_standby = !own_.claims.is_ephemeral && !io::is_missing(folder_.consent_path());
    if (source_) {
        state.copied_unix_ms = source_->current_unix_ms();
        state.copy_age_ms = std::max<std::int64_t>(
            0, static_cast<std::int64_t>(io::wall_clock_ms()) -
                   (state.copied_unix_ms > 0 ? state.copied_unix_ms : since_unix_ms_));
    }
    state.tokens = issuing_.fleet_tokens();
    return state;
}

}  // namespace jetway::daemon
