#include "runtime/daemon/certificates/ca_folder.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <sstream>
#include <utility>

#include "base/plain_text.h"
#include "base/spelling.h"
#include "config/state_files.h"
#include "envelope/digest.h"
#include "envelope/revocation_expiry.h"
#include "protocols/enrollment/validity.h"
#include "router/links/revocations.h"
#include "runtime/daemon/certificates/member_index.h"
#include "runtime/io/files/file.h"
#include "runtime/io/files/file_lock.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/tls/tls_context.h"

namespace jetway::daemon {

namespace {

constexpr std::size_t ca_file_bytes_max = std::size_t{256} << 20U;

// Backup programs restore a file's modification time, but they can't set its birth time.
bool is_restored_file(const std::string& path) {
    constexpr unsigned times = STATX_BTIME | STATX_MTIME;
    struct statx found {};
    return ::statx(AT_FDCWD, path.c_str(), 0, times, &found) == 0 &&
           (found.stx_mask & times) == times &&
           std::pair(found.stx_mtime.tv_sec, found.stx_mtime.tv_nsec) <
               std::pair(found.stx_btime.tv_sec, found.stx_btime.tv_nsec);
}

}  // namespace

std::int64_t unix_seconds() {
    return static_cast<std::int64_t>(io::wall_clock_ms() / 1'000);
}

router::PeerCertificate peer_certificate(const io::Certificate& certificate) {
    return {certificate.names, certificate.key, certificate.not_before, certificate.not_after,
            envelope::read_claims(certificate.uris)};
}

bool is_revoked(const io::Certificate& certificate,
                const std::vector<envelope::Revocation>& revocations) {
    const router::PeerCertificate peer = peer_certificate(certificate);
    return std::ranges::any_of(revocations,
                               [&peer](const auto& one) { return router::covers(one, peer); });
}

io::Issuer::Request machine_request(const std::string& machine,
                                    const std::vector<std::string>& hosts) {
    io::Issuer::Request request{.name = machine, .names = {machine}, .addresses = {}};
    for (const std::string& host : hosts) {
        request.add_host(host);
    }
    return request;
}

base::Result<void> check_ca_is_valid(const io::Certificate& ca) {
    const std::int64_t now = unix_seconds();
    if (enrollment::Validity{ca.not_before, ca.not_after}.includes(now)) {
        return {};
    }
    return base::Error{"certificate", "the CA is valid from " +
                                          io::date_and_time_of(ca.not_before) + " until " +
                                          io::date_and_time_of(ca.not_after) + ", and it is " +
                                          io::date_and_time_of(now) + ": " + io::invalid_ca_remedy};
}

base::Result<std::string> CaFolder::ca_text() const {
    return io::read_regular_file(path("ca.pem"), ca_file_bytes_max);
}

base::Result<io::Issuer> CaFolder::issuer() const {
    const base::Result<std::string> key = io::read_regular_file(path("ca.key"), ca_file_bytes_max);
    const base::Result<std::string> pem = ca_text();
    if (!key && key.error().code == "ENOENT" && !io::is_missing(path("ca.key.former"))) {
        return base::Error{
            "ENOENT", "this machine was replaced or revoked as the issuer, so it no longer has " +
                          path("ca.key")};
    }
    if (!key || !pem) {
        return key ? pem.error() : key.error();
    }
    base::Result<io::Issuer> loaded = io::Issuer::load({*pem, *key});
    if (!loaded) {
        return base::Error{"certificate", path("ca.pem") + " and ca.key: " + loaded.error().detail};
    }
    return loaded;
}

bool CaFolder::is_restored() const {
    return is_restored_file(path("ca.key"));
}

std::vector<std::string> CaFolder::machines() const {
    std::vector<std::string> names;
    for (const std::filesystem::path& file : files_in(folder_)) {
        if (file.extension() == ".pem" && file.stem() != "ca") {
            names.push_back(file.stem());
        }
    }
    return names;
}

std::optional<io::Certificate> CaFolder::certificate(const std::string& machine) const {
    std::optional<io::Certificate> latest;
    for (const std::string& name : machines()) {
        if (base::lower_case(name) != base::lower_case(machine)) {
            continue;
        }
        const base::Result<io::Certificate> found = io::read_certificate(path(name + ".pem"));
        if (found && (!latest || found->not_before > latest->not_before)) {
            latest = *found;
        }
    }
    return latest;
}

base::Result<std::string> CaFolder::certificate_text(const std::string& machine) const {
    return io::read_regular_file(path(machine + ".pem"), ca_file_bytes_max);
}

std::map<std::string, io::Certificate> CaFolder::certificates() const {
    std::map<std::string, io::Certificate> all;
    for (const std::string& name : machines()) {
        if (const base::Result<io::Certificate> found = io::read_certificate(path(name + ".pem"))) {
            all.emplace(name, *found);
        }
    }
    return all;
}

// Other users can't open the key, so they can't hold its lock.
base::Result<io::FileLock> CaFolder::lock(base::Duration timeout) const {
    return io::lock_file(path("ca.key"), timeout);
}

base::Result<void> CaFolder::store_certificate(const std::string& machine,
                                               const std::string& pem) const {
    const base::Result<void> kept = keep_if_outlasting(machine, pem);
    return kept ? io::write_file(path(machine + ".pem"), pem, 0644) : kept;
}

// After `security.lifetime` was shortened, a certificate stays valid for longer than its successor.
base::Result<void> CaFolder::keep_if_outlasting(const std::string& machine,
                                                const std::string& successor) const {
    const base::Result<std::string> text = certificate_text(machine);
    const auto replaced = text ? io::parse_certificate(*text) : text.error();
    const auto next = replaced ? io::parse_certificate(successor) : replaced;
    if (!next || replaced->not_after <= next->not_after || replaced->not_before > unix_seconds() ||
        peer_certificate(*replaced).claims.token.empty()) {
        return {};
    }
    const auto kept = io::read_certificate(outlasting_path());
    return kept && kept->not_after >= replaced->not_after
               ? base::Result<void>()
               : io::write_file(outlasting_path(), *text, 0644);
}

base::Result<void> CaFolder::check_name_is_free(
    const std::string& machine, const std::vector<envelope::Revocation>& revocations,
    const std::vector<std::string>& hosts) const {
    const enrollment::Invitation invitation{.name = machine, .hosts = hosts};
    router::Revocations revoked;
    for (const envelope::Revocation& revocation : revocations) {
        revoked.restore(revocation);
    }
    MemberIndex members(*this, revoked);
    if (invitation.is_pattern()) {
        members.list();
    } else {
        members.read_all();  // any certificate can have the name as a host
    }
    return enrollment::check_name_is_free(machine, invitation, members.facts());
}

base::Result<enrollment::Invitation> CaFolder::invitation(const std::string& secret) const {
    return invitation_of(enrollment::token_id(secret));
}

base::Result<void> CaFolder::store_invitation(const std::string& secret,
                                              const enrollment::Invitation& invitation) const {
    return store_invitation_of(enrollment::token_id(secret), invitation);
}

base::Result<enrollment::Invitation> CaFolder::invitation_of(const std::string& token) const {
    const std::string file = path("invitations/" + token);
    if (token.empty() || io::is_missing(file)) {
        return base::Error{"forbidden", "the issuer doesn't know this token"};
    }
    const base::Result<std::string> text = io::read_regular_file(file, ca_file_bytes_max);
    if (!text) {
        return text.error();
    }
    auto found = enrollment::parse_invitation(base::plain_text(*text));
    // A fleet's token, and any from before 0.3.0, must survive a move of the issuer.
    if (found && found->uses == 1) {
        found->is_restored = is_restored_file(file);
    }
    return found;
}

base::Result<void> CaFolder::store_invitation_of(const std::string& token,
                                                 const enrollment::Invitation& invitation) const {
    const base::Result<void> made = io::make_folders(path("invitations"));
    return made ? io::write_file(path("invitations/" + token),
                                 enrollment::invitation_text(invitation), 0600)
                : made;
}

std::vector<std::string> CaFolder::tokens() const {
    std::vector<std::string> all;
    for (const std::filesystem::path& file : files_in(path("invitations"))) {
        if (envelope::is_sha256_hex(file.filename().string())) {
            all.push_back(file.filename());
        }
    }
    return all;
}

std::map<std::string, enrollment::Invitation> CaFolder::invitations() const {
    std::map<std::string, enrollment::Invitation> all;
    for (const std::string& token : tokens()) {
        if (auto invitation = invitation_of(token)) {
            all.emplace(token, std::move(*invitation));
        }
    }
    return all;
}

void CaFolder::remove_invitations_expired_before(std::int64_t time) const {
    for (const auto& [token, invitation] : invitations()) {
        if (std::max(invitation.expires, invitation.last_renewal) + invitation.lifetime < time) {
            static_cast<void>(io::remove_file(path("invitations/" + token), io::Durable::no));
        }
    }
}

base::Result<std::vector<envelope::Revocation>> CaFolder::revocations() const {
    const std::string file = path("revocations.json");
    if (io::is_missing(file)) {
        return std::vector<envelope::Revocation>();
    }
    const base::Result<std::string> text = io::read_regular_file(file, ca_file_bytes_max);
    if (!text) {
        return text.error();
    }
    const auto all = config::parse_revocations(base::plain_text(*text));
    return all ? all
               : base::Error{"certificate", file + " is damaged (" + all.error().detail +
                                                "): replace it by a router's copy"};
}

base::Result<void> CaFolder::add_revocation(const envelope::Revocation& revocation) const {
    const base::Result<io::FileLock> lock = io::lock_file(folder_);
    base::Result<std::vector<envelope::Revocation>> all = lock ? revocations() : lock.error();
    if (!all) {
        return all.error();
    }
    const std::int64_t horizon = envelope::is_horizon(revocation) ? revocation.issued_until : 0;
    std::erase_if(*all, [&](const envelope::Revocation& one) {
        return one.statement == revocation.statement || envelope::has_expired(one, horizon);
    });
    all->push_back(revocation);
    return io::write_file(path("revocations.json"), config::revocations_text(*all), 0644);
}

std::vector<std::filesystem::path> files_in(const std::string& folder) {
    std::vector<std::filesystem::path> files;
    std::error_code failed;
    for (std::filesystem::directory_iterator entry(folder, failed), end; !failed && entry != end;
         entry.increment(failed)) {
        files.push_back(entry->path());
    }
    return files;
}

std::optional<enrollment::Appointment> verify_appointment(const std::string& encoded,
                                                          const std::string& cas) {
    const auto record =
        envelope::read_revocation(envelope::from_base64(encoded).value_or(base::Bytes()));
    const auto trust = record ? io::TlsContext::trusting(cas) : record.error();
    return trust && (*trust)->is_signed_by_ca(record->statement, record->signature)
               ? enrollment::read_appointment(*record)
               : std::nullopt;
}

std::vector<std::string> CaFolder::words_of(const std::string& file) const {
    const base::Result<std::string> content = io::read_regular_file(path(file), ca_file_bytes_max);
    std::istringstream text(content ? *content : "");
    return {std::istream_iterator<std::string>(text), {}};
}

std::optional<enrollment::Appointment> CaFolder::appointment() const {
    const std::vector<std::string> words = words_of("appointment");
    const base::Result<std::string> cas = words.empty() ? base::Error{} : ca_text();
    return cas ? verify_appointment(words.front(), *cas) : std::nullopt;
}

base::Result<envelope::Revocation> CaFolder::sign(
    const enrollment::Appointment& appointment) const {
    base::Result<envelope::Revocation> record = enrollment::record_of(appointment);
    const base::Result<io::Issuer> ca = record ? issuer() : record.error();
    const base::Result<base::Bytes> signature = ca ? ca->sign(record->statement) : ca.error();
    if (!signature) {
        return signature.error();
    }
    record->signature = *signature;
    return record;
}

}  // namespace jetway::daemon
