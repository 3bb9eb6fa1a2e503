#include "config/access.h"

#include <set>

#include "config/machine.h"
#include "config/settings.h"
#include "envelope/address.h"
#include "envelope/pattern.h"

namespace jetway::config {

std::string AccessType::text(const std::vector<envelope::AccessRule>& rules) {
    std::string text;
    for (const envelope::AccessRule& rule : rules) {
        text += (text.empty() ? "" : ", ") + rule.text();
    }
    return text;
}

std::optional<std::vector<envelope::AccessRule>> AccessType::read(const Section& section,
                                                                  std::string_view name) {
    constexpr ItemRule machine_pattern{"a machine or a pattern such as `web-*`",
                                       envelope::valid_name_pattern};
    const YamlNode* node = section.find(name);
    if (node == nullptr) {
        return std::nullopt;
    }
    Problems& problems = section.problems();
    const Section all(*node, "a map such as `{db: {call: [machine-a]}}`", problems);
    std::vector<envelope::AccessRule> rules;
    for (std::size_t i = 0; all.is_map() && i < node->keys.size(); ++i) {
        const YamlNode& service = node->keys[i];
        if (envelope::reserved_name(service.text)) {
            problems.add(service.place, "access: " + in_quotes(service.text) +
                                            " is reserved, so it can't have a rule");
        } else if (!envelope::valid_name_pattern(service.text)) {
            problems.add(service.place,
                         "access: expected a service or a pattern such as `db-*`, "
                         "not " +
                             in_quotes(service.text));
        }
        const Section rule(node->items[i], "a map with `call` or `offer`", problems);
        rule.check_keys(names_of(keys_of("access rule")));
        rules.push_back({.service = service.text,
                         .call = rule.read_list("call", machine_pattern),
                         .offer = rule.read_list("offer", machine_pattern)});
    }
    return rules;
}

std::optional<std::string> MachineName::read(const Section& section, std::string_view name) {
    std::optional<std::string> machine = section.read_text(name, "the name of a machine");
    if (machine &&
        !check_name(*machine, section.find(name)->place, "a machine", section.problems())) {
        return std::nullopt;
    }
    return machine;
}

std::optional<std::string> why_not_call(const MachineConfig& caller, std::string_view service,
                                        const MachineConfig& provider) {
    for (const envelope::AccessRules* access : {&caller.router.access, &provider.router.access}) {
        if (auto why = access->why_not_call(service, caller.name)) {
            return why;
        }
        if (auto why = access->why_not_offer(service, provider.name)) {
            return why;
        }
    }
    if (provider.router.access.protects(service) && !caller.router.access.protects(service)) {
        return envelope::needs_tunnel(service, provider.name);
    }
    return std::nullopt;
}

void check_issuers(const Deployment& deployment, Problems& problems) {
    std::set<std::string_view> checked{""};
    for (const MachineConfig& machine : deployment.machines) {
        const std::string& issuer = machine.security.issuer;
        if (!deployment.others && machine.seeds.empty() && machine.etcd.empty() &&
            checked.insert(issuer).second && deployment.find(issuer) == nullptr) {
            problems.add(machine.place,
                         "security.issuer: " + in_quotes(issuer) + " is no machine of this file");
        }
    }
}

void check_access(const MachineConfig& machine, Problems& problems) {
    const envelope::AccessRules& access = machine.router.access;
    const Security& security = machine.security;
    const auto refuse = [&](const std::string& why) {
        problems.add(machine.place, in_quotes(machine.name) + ": " + why);
    };
    if (!access.empty() && !security.complete()) {
        refuse(
            "`access` and `security.end_to_end` need certificates: expected `security: "
            "{certificates: DIR}`, as `jetway init` and `jetway certs` make them");
    }
    if (!access.empty() && machine.names.endpoints) {
        refuse(
            "with `names.answer: endpoints`, programs connect around the routers, so `access` and "
            "`security.end_to_end` would have no effect");
    }
    if (!security.issuer.empty() && (security.certificates.empty() || !security.ca.empty() ||
                                     !security.certificate.empty() || !security.key.empty())) {
        refuse(
            "`security.issuer` needs the folder `certificates`, and no `ca`, `certificate` or "
            "`key`");
    }
    for (const router::ConfiguredService& service : machine.router.services) {
        const auto why = access.why_not_offer(service.name, machine.name);
        if (why && machine.name != any_machine) {
            problems.add(machine.place, *why + ", but has it under `services`");
        }
    }
}

}  // namespace jetway::config
