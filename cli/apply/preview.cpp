#include "cli/apply/preview.h"

#include <algorithm>

#include "base/near_miss.h"
#include "envelope/pattern.h"

namespace jetway::cli {

namespace {

std::vector<std::string> difference_of(const config::MeshFile& before,
                                       const config::MeshFile& after) {
    const auto old_values = before.values();
    const auto new_values = after.values();
    std::vector<std::string> lines;
    const auto add_missing = [&lines](const std::string& sign, const auto& from, const auto& in) {
        for (const auto& value : from) {
            if (std::ranges::count(in, value) == 0) {
                lines.push_back(sign + value.first + ": " + value.second);
            }
        }
    };
    add_missing("- ", old_values, new_values);
    add_missing("+ ", new_values, old_values);
    if (lines.empty() && before.access != after.access) {
        lines.emplace_back("~ access: the rules have another order");
    }
    return lines;
}

class AccessChanges {
public:
    AccessChanges(const config::MeshFile& before, const config::MeshFile& after,
                  const std::vector<std::string>& machines)
        : before_{.rules = before.access}, after_{.rules = after.access}, machines_(machines) {}

    void add(const std::string& service, std::vector<std::string>& lines) const {
        if (before_.protects(service) != after_.protects(service)) {
            lines.push_back(service +
                            (after_.protects(service)
                                 ? " becomes protected, which ends its open connections once"
                                 : " becomes open"));
        }
        add(service, "call", &envelope::AccessRules::may_call, lines);
        add(service, "offer", &envelope::AccessRules::may_offer, lines);
    }

private:
    using May = bool (envelope::AccessRules::*)(std::string_view, std::string_view) const;

    void add(const std::string& service, const std::string& verb, May may,
             std::vector<std::string>& lines) const {
        std::vector<std::string> gain;
        std::vector<std::string> lose;
        for (const std::string& machine : machines_) {
            if (const bool is_allowed = (after_.*may)(service, machine);
                is_allowed != (before_.*may)(service, machine)) {
                (is_allowed ? gain : lose).push_back(machine);
            }
        }
        if (!lose.empty()) {
            lines.push_back(name_list(lose) + " may no longer " + verb + " " + service);
        }
        if (!gain.empty()) {
            lines.push_back(name_list(gain) + " may now " + verb + " " + service);
        }
    }

    envelope::AccessRules before_;
    envelope::AccessRules after_;
    const std::vector<std::string>& machines_;
};

void warn_unless_matched(const std::string& pattern, const std::string& kind,
                         const std::vector<std::string>& names,
                         std::vector<std::string>& warnings) {
    if (std::ranges::any_of(names,
                            [&](const auto& name) { return envelope::matches(pattern, name); })) {
        return;
    }
    const std::optional<std::string> meant = base::near_miss(pattern, {names.begin(), names.end()});
    const std::string warning =
        "`" + pattern + "` matches no " + kind + (meant ? ": did you mean `" + *meant + "`?" : "");
    if (std::ranges::count(warnings, warning) == 0) {
        warnings.push_back(warning);
    }
}

void warn_of_names(const config::MeshFile& file, const std::vector<std::string>& services,
                   const std::vector<std::string>& machines, std::vector<std::string>& warnings) {
    for (const envelope::AccessRule& rule : file.access) {
        warn_unless_matched(rule.service, "service", services, warnings);
        const auto first = std::ranges::find_if(file.access, [&rule](const auto& earlier) {
            return envelope::matches(earlier.service, rule.service);
        });
        if (&*first != &rule && rule.service.find('*') != std::string::npos) {
            warnings.push_back("the rule for `" + rule.service + "` has no effect, because `" +
                               first->service + "` comes first: change their order");
        }
        for (const auto& list : {rule.call, rule.offer}) {
            for (const std::string& pattern : list.value_or(std::vector<std::string>())) {
                warn_unless_matched(pattern, "machine", machines, warnings);
            }
        }
    }
    for (const auto& [service, policy] : file.policies) {
        warn_unless_matched(service, "service", services, warnings);
    }
}

void warn_of_losses(const config::MeshFile& file, const MeshFacts& mesh, const std::string& issuer,
                    std::vector<std::string>& warnings) {
    const envelope::AccessRules access{.rules = file.access};
    for (const auto& [service, machines] : mesh.instances) {
        for (const std::string& machine : machines) {
            if (!access.may_offer(service, machine)) {
                warnings.emplace_back(machine) +=
                    " has an instance of " + service + ", which will get no more calls";
            }
        }
    }
    const services::SharedPolicies authors{.issuer = issuer,
                                           .are_restricted = file.restricts_policies};
    for (const auto& [service, policy] : mesh.policies) {
        if (!authors.may_set(access, service, policy.set_at) &&
            (mesh.commanded.contains(service) || !file.policies.contains(service))) {
            warnings.push_back("the policy of " + service + " (" + policy.text + ") is from " +
                               policy.set_at +
                               ", and will have no effect. To keep it, write it under `services`");
        }
    }
}

}  // namespace

Preview preview_changes(const config::MeshFile& before, const config::MeshFile& after,
                        const MeshFacts& mesh, const std::string& issuer) {
    Preview preview{.difference = difference_of(before, after),
                    .access = {},
                    .warnings = {},
                    .replaced_commands = {}};
    std::vector<std::string> machines = mesh.reachable;
    machines.insert(machines.end(), mesh.offline.begin(), mesh.offline.end());
    std::ranges::sort(machines);
    std::vector<std::string> services;
    services.reserve(mesh.instances.size());
    for (const auto& [service, at] : mesh.instances) {
        services.push_back(service);
    }
    warn_of_names(after, services, machines, preview.warnings);
    warn_of_losses(after, mesh, issuer, preview.warnings);
    if (before.settings.names.domain != after.settings.names.domain) {
        preview.warnings.emplace_back(
            "the domain changes: afterwards, run `jetway names FILE --apply` again at each machine "
            "that resolves names");
    }

    // A service that doesn't run has no instance, but its rule says who could call it.
    std::set<std::string> concerned(services.begin(), services.end());
    for (const config::MeshFile* file : {&before, &after}) {
        for (const envelope::AccessRule& rule : file->access) {
            if (rule.service.find('*') == std::string::npos) {
                concerned.insert(rule.service);
            }
        }
    }
    const AccessChanges changes(before, after, machines);
    for (const std::string& service : concerned) {
        changes.add(service, preview.access);
    }
    const envelope::AccessRules access{.rules = after.access};
    const services::SharedPolicies authors{.issuer = issuer,
                                           .are_restricted = after.restricts_policies};
    for (const auto& [service, command] : mesh.commanded) {
        const auto old = before.policies.find(service);
        const auto fresh = after.policies.find(service);
        const bool was_shared = old != before.policies.end();
        if (fresh != after.policies.end() && (!was_shared || old->second != fresh->second)) {
            preview.replaced_commands.push_back(service);
        } else if (was_shared && authors.may_set(access, service, command.set_at)) {
            std::string warning =
                "a command at " + command.set_at + " overrides the policy of " + service;
            warning += " until you run `jetway decisions " + service + " --clear`";
            preview.warnings.push_back(std::move(warning));
        }
    }
    return preview;
}

}  // namespace jetway::cli
