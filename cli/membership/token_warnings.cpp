#include "cli/membership/token_warnings.h"

#include <set>

#include "base/words.h"
#include "cli/find_router.h"
#include "cli/mesh_facts.h"
#include "envelope/address.h"
#include "envelope/pattern.h"
#include "runtime/daemon/certificates/ca_folder.h"

namespace jetway::cli {

namespace {

std::string open_services_text(const enrollment::Invitation& invitation,
                               const envelope::AccessRules& rules, const MeshFacts& mesh) {
    // Every machine of the token has its roles, and a name that its pattern stands for.
    const envelope::AccessRules access =
        rules.with_roles({[&](std::string_view, std::string_view role) {
            return std::ranges::count(invitation.roles, role) > 0;
        }});
    std::vector<std::string> callable;
    std::vector<std::string> offerable;
    for (const auto& [service, machines] : mesh.instances) {
        if (access.may_call(service, invitation.name)) {
            callable.push_back(service);
        }
        if (access.may_offer(service, invitation.name)) {
            offerable.push_back(service);
        }
    }
    return (callable.empty() ? "" : " They can now call " + name_list(callable) + ".") +
           (offerable.empty() ? "" : " They can take over " + name_list(offerable) + ".");
}

}  // namespace

std::string short_token_id(const std::string& token) {
    constexpr std::size_t digits = 12;
    return token.substr(0, digits);
}

std::string invite_options_of(const envelope::Claims& claims) {
    std::string options;
    const auto add = [&options](const char* option, const std::vector<std::string>& values) {
        for (const std::string& value : values) {
            options += option + base::shell_word(value);
        }
    };
    add(" --role ", claims.roles);
    if (claims.limits) {
        add(" --offer ", claims.limits->offer);
        add(" --call ", claims.limits->call);
    }
    return options;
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

std::string reach_warning(const enrollment::Invitation& invitation,
                          const config::MachineConfig& issuer) {
    constexpr base::Duration timeout = std::chrono::seconds(2);
    if (invitation.limits || !invitation.is_ephemeral) {
        return {};
    }
    client::Runtime runtime;
    const auto target = choose_router({}, read_environment());
    const auto router = target ? client::Client::connect(runtime, *target, {}) : target.error();
    const auto mesh = router && (*router)->machine_id() == issuer.name
                          ? read_mesh_facts(**router, timeout)
                          : base::Error{};
    return "note: these machines can call or take over every open service." +
           (mesh ? open_services_text(invitation, issuer.router.access, *mesh) : "") +
           " If you don't own them, confine them with --offer and --call";
}

}  // namespace jetway::cli
