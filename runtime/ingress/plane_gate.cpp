#include "runtime/ingress/plane_gate.h"

#include <filesystem>

#include "config/state_files.h"
#include "envelope/claims.h"
#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/daemon/rights.h"
#include "runtime/io/files/file.h"

namespace jetway::ingress {

PlaneGate::PlaneGate(const std::string& certificate, const std::vector<std::string>& trusted_users,
                     const Output& output) {
    config::MachineConfig own;
    own.trusted_users = trusted_users;
    own.trusted_users.push_back("jetway");  // the user of the packaged ingress
    accounts_ =
        daemon::trusted_accounts(own, daemon::look_up_accounts(daemon::named_accounts(own)), true);
    if (certificate.empty()) {
        return;
    }
    // A router keeps them beside its certificate, and a member one folder higher.
    const std::string name =
        std::filesystem::path(certificate).stem().string() + ".revocations.json";
    for (const char* folder : {"/", "/../"}) {
        paths_.push_back(io::folder_of(certificate) + folder + name);
        watches_.emplace_back(paths_.back(), output);
    }
}

bool PlaneGate::refresh() {
    constexpr std::size_t file_bytes_max = std::size_t{256} << 20U;
    bool has_changed = !problem_.empty();
    for (FileWatch& watch : watches_) {
        has_changed = watch.has_changed() || has_changed;
    }
    if (!has_changed) {
        return false;
    }
    revocations_.clear();
    problem_.clear();
    for (const std::string& path : paths_) {
        if (io::is_missing(path)) {
            continue;
        }
        const base::Result<std::string> text = io::read_regular_file(path, file_bytes_max);
        if (const auto stored = text ? config::parse_revocations(*text) : text.error()) {
            revocations_.insert(revocations_.end(), stored->begin(), stored->end());
        } else {
            problem_ = "the revocations in " + path + " can't be read: " + stored.error().detail;
        }
    }
    return true;
}

std::optional<std::string> PlaneGate::why_not(const io::Certificate& peer) const {
    const std::string why = envelope::read_claims(peer.uris).limits  ? "it is confined"
                            : daemon::is_revoked(peer, revocations_) ? "it is revoked"
                                                                     : problem_;
    return why.empty() ? std::nullopt : std::optional(peer.subject() + " gets no rules: " + why);
}

std::optional<std::string> PlaneGate::why_not(const io::Stream& stream) {
    if (const io::Certificate* peer = stream.peer_certificate()) {
        return why_not(*peer);
    }
    const auto why = daemon::why_not_trusted(accounts_, stream, peers_);
    return why ? std::optional(why->text) : std::nullopt;
}

}  // namespace jetway::ingress
