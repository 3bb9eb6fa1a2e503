#include "runtime/daemon/certificates/token_review.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

namespace jetway::daemon {

std::vector<router::ProcessFigures::OutdatedToken> TokenReview::outdated(
    const CaFolder& folder, const enrollment::Appointment& appointment,
    const std::vector<base::Address>& seeds) {
    constexpr std::size_t tokens_max = 64;
    const std::string standby_file = "addresses/" + appointment.standby;
    const base::Result<std::string> ca = folder.ca_text();
    enrollment::TokenNeeds needs{.ca = ca ? *ca : "",
                                 .of_issuer = folder.words_of("addresses/" + appointment.issuer),
                                 .of_standby = folder.words_of(standby_file)};
    std::ranges::transform(seeds, std::back_inserter(needs.of_issuer), &base::Address::text);
    if (struct stat file{}; ::stat(folder.path(standby_file).c_str(), &file) == 0) {
        needs.standby_since = file.st_mtime;
    }
    std::vector<router::ProcessFigures::OutdatedToken> found;
    std::set<std::string> sound_patterns;
    const std::set<std::string> skipped = std::exchange(skipped_, {});
    for (const std::string& id : folder.tokens()) {
        const auto invitation = skipped.contains(id) ? base::Error{} : folder.invitation_of(id);
        if (!invitation || invitation->uses < 2 ||
            !enrollment::check_is_open(*invitation, unix_seconds())) {
            skipped_.insert(id);
        } else if (std::string why = enrollment::why_outdated(*invitation, needs); why.empty()) {
            sound_patterns.insert(invitation->name);
        } else if (found.size() < tokens_max) {
            found.push_back({.id = id, .pattern = invitation->name, .why = std::move(why)});
        }
    }
    for (router::ProcessFigures::OutdatedToken& token : found) {
        token.has_successor = sound_patterns.contains(token.pattern);
    }
    return found;
}

}  // namespace jetway::daemon
