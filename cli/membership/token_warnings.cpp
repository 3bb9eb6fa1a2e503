#include "cli/membership/token_warnings.h"

#include <set>

#include "cli/mesh_facts.h"
#include "envelope/address.h"
#include "envelope/pattern.h"
#include "runtime/daemon/certificates/ca_folder.h"

namespace jetway::cli {

std::string short_token_id(const std::string& token) {
    constexpr std::size_t digits = 12;
    return token.substr(0, digits);
}

std::vector<std::string> token_warnings(
    const std::map<std::string, enrollment::Invitation>& invitations,
    const std::vector<envelope::AccessRule>& rules) {
    std::set<std::string> entries;
    for (const envelope::AccessRule& rule : rules) {
        for (const auto& list : {rule.call, rule.offer}) {
            if (list) {
                entries.insert(list->begin(), list->end());
            }
        }
    }
    std::vector<std::string> warnings;
    for (const auto& [token, invitation] : invitations) {
        if (!invitation.is_pattern() || invitation.is_ephemeral ||
            !enrollment::check_is_open(invitation, daemon::unix_seconds())) {
            continue;
        }
        std::vector<std::string> names;
        for (const std::string& entry : entries) {
            // This includes a narrower pattern, such as `ci-deploy-*` for the token `ci-*`.
            if (envelope::valid_name_pattern(entry) && envelope::matches(invitation.name, entry) &&
                !envelope::matches(entry, invitation.name)) {
                names.push_back(entry);
            }
        }
        if (!names.empty()) {
            warnings.push_back("access rules name " + name_list(names) + ", and the token " +
                               short_token_id(token) + " for `" + invitation.name +
                               "` can take such a name whenever it is free: name a role in the "
                               "rules, or use a token with --ephemeral");
        }
    }
    return warnings;
}

}  // namespace jetway::cli
