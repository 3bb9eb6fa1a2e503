#include "runtime/daemon/certificates/ca_folder.h"

#include <algorithm>
#include <filesystem>

#include "base/plain_text.h"
#include "base/spelling.h"
#include "config/state_files.h"
#include "envelope/digest.h"
#include "protocols/enrollment/validity.h"
#include "router/links/revocations.h"
#include "runtime/io/files/file.h"
#include "runtime/io/files/file_lock.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/tls/tls_context.h"

namespace jetway::daemon {

namespace {

constexpr std::size_t ca_file_bytes_max = std::size_t{16} << 20U;

std::vector<std::filesystem::path> files_in(const std::string& folder) {
    std::vector<std::filesystem::path> files;
    std::error_code failed;
    for (std::filesystem::directory_iterator entry(folder, failed), end; !failed && entry != end;
         entry.increment(failed)) {
        files.push_back(entry->path());
    }
    return files;
}

base::Result<enrollment::Invitation> read_invitation(const std::string& path) {
    const base::Result<std::string> text = io::read_regular_file(path, ca_file_bytes_max);
    return text ? enrollment::parse_invitation(base::plain_text(*text)) : text.error();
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

base::Result<void> check_names_differ(const io::Issuer::Request& wanted,
                                      const std::map<std::string, io::Certificate>& issued,
                                      const std::vector<envelope::Revocation>& revocations) {
    const std::string name = base::lower_case(wanted.name);
    for (const auto& [file, other] : issued) {
        const std::string machine = base::lower_case(other.subject());
        const bool has_our_name =
            other.names_dns(name) || std::ranges::count(other.hosts, name) > 0;
        if (machine == name || (!has_our_name && std::ranges::count(wanted.hosts, machine) == 0) ||
            other.not_after < unix_seconds() || is_revoked(other, revocations)) {
            continue;
        }
        return base::Error{"forbidden",
                           has_our_name ? wanted.name + " is a host name of the machine " +
                                              other.subject() + ", so no machine can have that name"
                                        : "the host " + machine +
                                              " is the name of another machine: choose another"};
    }
    return {};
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
    if (!key || !pem) {
        return key ? pem.error() : key.error();
    }
    base::Result<io::Issuer> loaded = io::Issuer::load({*pem, *key});
    if (!loaded) {
        return base::Error{"certificate", path("ca.pem") + " and ca.key: " + loaded.error().detail};
    }
    return loaded;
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

std::set<std::string> CaFolder::of_former_ca(const std::vector<std::string>& machines) const {
    const base::Result<std::string> cas = ca_text();
    const auto trust = cas ? io::TlsContext::trusting(*cas) : cas.error();
    std::set<std::string> found;
    for (const std::string& machine : machines) {
        const auto pem = certificate_text(machine);
        if (trust && pem && !(*trust)->has_newest_issuer_of(*pem)) {
            found.insert(machine);
        }
    }
    return found;
}

bool CaFolder::is_of_removed_ca(const std::string& machine) const {
    const base::Result<std::string> cas = ca_text();
    const auto trust = cas ? io::TlsContext::trusting(*cas) : cas.error();
    const auto pem = certificate_text(machine);
    return trust && pem && !(*trust)->has_issuer_of(*pem);
}

base::Result<void> CaFolder::store_certificate(const std::string& machine,
                                               const std::string& pem) const {
    return io::write_file(path(machine + ".pem"), pem, 0644);
}

base::Result<void> CaFolder::check_name_is_free(
    const std::string& machine, const std::vector<envelope::Revocation>& revocations) const {
    if (const std::int64_t from = enrollment::after_revocations(revocations, machine, 0);
        from > unix_seconds() + enrollment::clock_skew_max) {
        return base::Error{"forbidden", "the revocation of " + machine +
                                            " covers all its certificates until " +
                                            io::date_and_time_of(from) +
                                            ": check the issuer's clock. If it is right, wait "
                                            "until then, or choose another name"};
    }
    const std::optional<io::Certificate> present = certificate(machine);
    if (!present || present->not_after < unix_seconds() || is_revoked(*present, revocations) ||
        is_of_removed_ca(present->subject())) {
        return {};
    }
    return base::Error{"forbidden", "the mesh has a machine " + present->subject() +
                                        ": choose another name, or first run `jetway revoke " +
                                        present->subject() + "`"};
}

std::string CaFolder::invitation_path(const std::string& secret) const {
    return path("invitations/" + envelope::sha256_hex(base::as_bytes(secret)));
}

base::Result<enrollment::Invitation> CaFolder::invitation(const std::string& secret) const {
    if (io::is_missing(invitation_path(secret))) {
        return base::Error{
            "forbidden", "the issuer doesn't know this token: get a new one with `jetway invite`"};
    }
    return read_invitation(invitation_path(secret));
}

base::Result<void> CaFolder::store_invitation(const std::string& secret,
                                              const enrollment::Invitation& invitation) const {
    const base::Result<void> made = io::make_folders(path("invitations"));
    return made ? io::write_file(invitation_path(secret), enrollment::invitation_text(invitation),
                                 0600)
                : made;
}

void CaFolder::remove_invitations_expired_before(std::int64_t time) const {
    for (const std::filesystem::path& file : files_in(path("invitations"))) {
        if (const auto invitation = read_invitation(file);
            invitation && invitation->expires < time) {
            std::error_code ignored;
            std::filesystem::remove(file, ignored);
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
    all->push_back(revocation);
    return io::write_file(path("revocations.json"), config::revocations_text(*all), 0644);
}

}  // namespace jetway::daemon
