#include "config/access.h"

#include <algorithm>
#include <set>

#include "config/machine.h"
#include "config/settings.h"
#include "envelope/address.h"
#include "envelope/claims.h"
#include "envelope/pattern.h"

namespace jetway::config {

namespace {

bool valid_rule_entry(std::string_view entry) {
    return envelope::valid_name_pattern(entry) ||
           envelope::valid_role(envelope::role_of_entry(entry));
}

// The texts before the first `*` of some patterns. Two patterns can only overlap if one of these
// texts begins with the other.
class PatternHeads {
public:
    void add(const std::string& pattern) { heads_.insert(pattern.substr(0, pattern.find('*'))); }
    bool may_overlap(std::string_view pattern) const {
        std::string_view head = pattern.substr(0, std::min(pattern.find('*'), envelope::max_name));
        const auto longer = heads_.lower_bound(head);
        bool is_found = longer != heads_.end() && longer->starts_with(head);
        while (!is_found && !head.empty()) {
            head.remove_suffix(1);
            is_found = heads_.contains(head);
        }
        return is_found;
    }

private:
    std::set<std::string, std::less<>> heads_;
};

// The indexes of the keys, in the order in which their rules apply. That is the written order, but a
// merged pattern never hides one that overrides it, as `"*"` would hide the map's own `"db-*"`.
std::vector<std::size_t> rule_order(const std::vector<YamlNode>& keys, Problems& problems) {
    std::vector<std::size_t> order;
    std::vector<std::size_t> merged_patterns;  // sorted like `order`
    PatternHeads heads;
    PatternHeads reversed_tails;
    for (std::size_t i = 0; i < keys.size(); ++i) {
        const YamlNode& key = keys[i];
        const auto competes = [&](std::size_t other) {
            return keys[other].merge_rank > key.merge_rank &&
                   patterns_overlap(keys[other].text, key.text);
        };
        if (key.text.find('*') == std::string::npos) {
            order.push_back(i);
            continue;
        }
        const std::string reversed(key.text.rbegin(), key.text.rend());
        const auto rival = heads.may_overlap(key.text) && reversed_tails.may_overlap(reversed)
                               ? std::ranges::find_if(merged_patterns, competes)
                               : merged_patterns.end();
        const auto cover = std::find_if(rival, merged_patterns.end(), [&](std::size_t other) {
            return competes(other) && envelope::matches(keys[other].text, key.text);
        });
        if (rival != merged_patterns.end()) {
            problems.warn(key.place,
                          "access: " + in_quotes(key.text) + " overlaps the merged " +
                              in_quotes(keys[*rival].text) +
                              (rival == cover ? ", and overrides it" : ", which applies first") +
                              ": write both rules out, in the order that you mean");
        }
        order.insert(
            cover == merged_patterns.end() ? order.end() : std::ranges::find(order, *cover), i);
        if (key.merge_rank > 0) {
            merged_patterns.insert(cover, i);
            heads.add(key.text);
            reversed_tails.add(reversed);
        }
    }
    return order;
}

// True if `rule` asks for a restriction that is lost where `other` applies in its place.
bool loses_restriction(const envelope::AccessRule& rule, const envelope::AccessRule& other) {
    return (rule.call && rule.call != other.call) || (rule.offer && rule.offer != other.offer);
}

}  // namespace

bool patterns_overlap(std::string_view a, std::string_view b) {
    if (a.find('*') == std::string_view::npos || b.find('*') == std::string_view::npos) {
        return false;
    }
    const std::size_t head = std::min(a.find('*'), b.find('*'));
    const std::size_t tail = std::min(a.size() - a.rfind('*'), b.size() - b.rfind('*')) - 1;
    return a.starts_with(b.substr(0, head)) && a.ends_with(b.substr(b.size() - tail));
}

std::optional<std::vector<std::string>> read_machine_list(const Section& section,
                                                          std::string_view name) {
    constexpr ItemRule machine_pattern{
        "a machine or a pattern such as `web-*`, or a role such as `role:gpu`", valid_rule_entry};
    return section.read_list(name, machine_pattern);
}

std::string AccessType::text(const std::vector<envelope::AccessRule>& rules) {
    std::string text;
    for (const envelope::AccessRule& rule : rules) {
        text += (text.empty() ? "" : ", ") + rule.text();
    }
    return text;
}

std::optional<std::vector<envelope::AccessRule>> AccessType::read(const Section& section,
                                                                  std::string_view name) {
    const YamlNode* node = section.find(name);
    if (node == nullptr) {
        return std::nullopt;
    }
    Problems& problems = section.problems();
    const Section all(*node, "a map such as `{db: {call: [machine-a]}}`", problems);
    std::vector<envelope::AccessRule> rules;
    for (const std::size_t i : rule_order(node->keys, problems)) {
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
        if (node->items[i].kind == YamlNode::Kind::null) {
            problems.warn(service.place, "access: the rule for " + in_quotes(service.text) +
                                             " is empty, so it allows every machine: add `call` or "
                                             "`offer`, or write `{}` if you mean that");
        }
        const Section rule(node->items[i], "a map with `call` or `offer`", problems);
        rule.check_keys(names_of(keys_of("access rule")));
        rules.push_back({.service = service.text,
                         .call = read_machine_list(rule, "call"),
                         .offer = read_machine_list(rule, "offer")});
    }
    return rules;
}

std::optional<std::vector<envelope::AccessRule>> AccessType::read(
    const Section& section, std::string_view name, const std::vector<envelope::AccessRule>& above) {
    std::optional<std::vector<envelope::AccessRule>> own = read(section, name);
    if (!own || own->empty()) {
        return own;
    }
    refuse_hidden_rules(*own, *section.find(name), section.problems());
    const RuleIndex index(*own);
    std::vector<envelope::AccessRule> rules = *own;
    for (const envelope::AccessRule& rule : above) {
        const envelope::AccessRule* instead = index.find(rule.service);
        if (instead == nullptr) {
            rules.push_back(rule);
        } else if (instead->service != rule.service && loses_restriction(rule, *instead)) {
            section.problems().add(section.find(name)->place,
                                   "access: this machine's rule for " +
                                       in_quotes(instead->service) + " hides the file's rule for " +
                                       in_quotes(rule.service) + ": write that one here, too");
        }
    }
    return rules;
}

void refuse_hidden_rules(const std::vector<envelope::AccessRule>& rules, const YamlNode& node,
                         Problems& problems) {
    std::vector<const envelope::AccessRule*> patterns;
    PatternHeads heads;
    PatternHeads reversed_tails;
    for (const envelope::AccessRule& rule : rules) {
        if (!rule.service.contains('*')) {
            continue;
        }
        const std::string reversed(rule.service.rbegin(), rule.service.rend());
        const auto covers = [&rule](const envelope::AccessRule* earlier) {
            return envelope::matches(earlier->service, rule.service);
        };
        const auto first = heads.may_overlap(rule.service) && reversed_tails.may_overlap(reversed)
                               ? std::ranges::find_if(patterns, covers)
                               : patterns.end();
        if (first != patterns.end() && loses_restriction(rule, **first)) {
            problems.add(std::ranges::find(node.keys, rule.service, &YamlNode::text)->place,
                         "access: the rule for " + in_quotes(rule.service) +
                             " has no effect, because " + in_quotes((*first)->service) +
                             " comes first: change their order");
            return;
        }
        patterns.push_back(&rule);
        heads.add(rule.service);
        reversed_tails.add(reversed);
    }
}

std::optional<std::string> MachineName::read(const Section& section, std::string_view name) {
    std::optional<std::string> machine = section.read_text(name, "the name of a machine");
    if (machine &&
        !check_name(*machine, section.find(name)->place, "a machine", section.problems())) {
        return std::nullopt;
    }
    return machine;
}

RuleIndex::RuleIndex(const std::vector<envelope::AccessRule>& rules) {
    for (const envelope::AccessRule& rule : rules) {
        if (rule.service.find('*') == std::string::npos) {
            by_name_.emplace(rule.service, &rule);
        } else {
            patterns_.rules.push_back(rule);
        }
    }
}

const envelope::AccessRule* RuleIndex::find(std::string_view service) const {
    const auto named = by_name_.find(service);
    return named != by_name_.end() ? named->second : patterns_.find(service);
}

envelope::AccessRules RuleIndex::rules_of(std::string_view service) const {
    const envelope::AccessRule* rule = find(service);
    return rule != nullptr ? envelope::AccessRules{.rules = {*rule}} : envelope::AccessRules{};
}

std::optional<std::pair<std::string, std::string>> find_swapped_rules(
    const std::vector<envelope::AccessRule>& before,
    const std::vector<envelope::AccessRule>& after) {
    std::map<std::string_view, std::size_t> old_positions;
    for (const envelope::AccessRule& rule : before) {
        old_positions.emplace(rule.service, old_positions.size());
    }
    std::map<std::size_t, const envelope::AccessRule*> earlier;  // by their old positions
    for (const envelope::AccessRule& rule : after) {
        const auto own = earlier.emplace(old_positions[rule.service], &rule).first;
        for (auto other = std::next(own); other != earlier.end(); ++other) {
            const envelope::AccessRule& first = *other->second;
            if (patterns_overlap(first.service, rule.service) &&
                (first.call != rule.call || first.offer != rule.offer)) {
                return std::pair(first.service, rule.service);
            }
        }
    }
    return std::nullopt;
}

std::optional<std::string> why_not_call(const MachineConfig& caller, std::string_view service,
                                        const MachineConfig& provider) {
    for (const envelope::AccessRules* of_file : {&caller.router.access, &provider.router.access}) {
        const std::optional<envelope::AccessRules> assumed =
            of_file->names_roles() ? std::optional(of_file->with_roles(envelope::RoleLookup::any()))
                                   : std::nullopt;
        const envelope::AccessRules* access = assumed ? &*assumed : of_file;
        if (auto why = access->why_not_call(service, caller.name)) {
            return why->text;
        }
        if (auto why = access->why_not_offer(service, provider.name)) {
            return why->text;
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

void check_access(const MachineConfig& machine, const RuleIndex& rules, Problems& problems) {
    const envelope::AccessRules access =
        machine.router.access.with_roles(envelope::RoleLookup::any());
    const Security& security = machine.security;
    const auto refuse = [&](const std::string& why) {
        problems.add(machine.place, in_quotes(machine.name) + ": " + why);
    };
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
        const envelope::AccessRule* rule = rules.find(service.name);
        if (rule == nullptr || !rule->offer || envelope::matches_any(*rule->offer, machine.name)) {
            continue;
        }
        const auto why = rules.rules_of(service.name)
                             .with_roles(access.roles)
                             .why_not_offer(service.name, machine.name);
        if (why && machine.name != any_machine) {
            problems.add(machine.place, why->text + ", but has it under `services`");
        }
    }
}

}  // namespace jetway::config
