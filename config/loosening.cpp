#include "config/loosening.h"

#include <algorithm>
#include <set>

#include "config/access.h"
#include "envelope/claims.h"
#include "envelope/pattern.h"

namespace jetway::config {

namespace {

using MachineList = std::optional<std::vector<std::string>>;

// A pattern that matches the text of another pattern also matches all of its names.
bool list_admits_more(const MachineList& before, const MachineList& after) {
    if (!before || !after || before == after) {
        return before && !after;
    }
    return !std::ranges::all_of(*after, [&before](const std::string& entry) {
        return std::ranges::any_of(*before, [&entry](const std::string& old) {
            return envelope::role_of_entry(entry).empty() ? envelope::matches(old, entry)
                                                          : old == entry || old == "*";
        });
    });
}

// Says what a service gains if the rule `after` replaces `before`. Null stands for no rule.
std::string gain_of_rule(const envelope::AccessRule* before, const envelope::AccessRule* after,
                         bool are_owners_authors) {
    if (before != nullptr && after == nullptr) {
        return "`" + before->text() + "` is removed";
    }
    if (before != nullptr && (list_admits_more(before->call, after->call) ||
                              list_admits_more(before->offer, after->offer))) {
        return "`" + after->text() + "` allows more than `" + before->text() + "`";
    }
    const auto is_machine = [](const std::string& entry) {
        return envelope::role_of_entry(entry).empty();
    };
    if (are_owners_authors && (before == nullptr || !before->offer) && after != nullptr &&
        after->offer && std::ranges::any_of(*after->offer, is_machine)) {
        return "`" + after->text() + "` lets the machines under `offer` set the policy";
    }
    return {};
}

std::vector<const envelope::AccessRule*> pattern_rules(const MeshFile& file) {
    std::vector<const envelope::AccessRule*> rules;
    for (const envelope::AccessRule& rule : file.access) {
        if (rule.service.find('*') != std::string::npos) {
            rules.push_back(&rule);
        }
    }
    return rules;
}

// Calls `compare` with each old and new pattern that may decide about the same service.
void compare_patterns(const MeshFile& before, const MeshFile& after, const auto& compare) {
    std::vector<const envelope::AccessRule*> old_rules = pattern_rules(before);
    old_rules.push_back(nullptr);  // for the services that no old pattern matches
    const std::vector<const envelope::AccessRule*> new_rules = pattern_rules(after);
    std::set<std::string_view> earlier;
    const auto is_decided_earlier = [&earlier](std::string_view pattern) {
        return earlier.contains(pattern) || std::ranges::any_of(earlier, [&](std::string_view one) {
                   return envelope::matches(one, pattern);
               });
    };
    for (const envelope::AccessRule* old : old_rules) {
        const std::string_view pattern = old != nullptr ? std::string_view(old->service) : "*";
        bool is_covered = is_decided_earlier(pattern);
        for (auto next = new_rules.begin(); !is_covered && next != new_rules.end(); ++next) {
            const std::string& other = (*next)->service;
            if (patterns_overlap(pattern, other) && !is_decided_earlier(other)) {
                compare(old, *next);
                is_covered = envelope::matches(other, pattern);
            }
        }
        if (!is_covered) {
            compare(old, nullptr);
        }
        earlier.insert(pattern);
    }
}

}  // namespace

std::vector<std::string> find_loosenings(const MeshFile& before, const MeshFile& after) {
    std::set<std::string> found;
    const auto compare = [&](const envelope::AccessRule* old, const envelope::AccessRule* fresh) {
        if (const std::string gain = gain_of_rule(old, fresh, before.restricts_policies);
            !gain.empty()) {
            found.insert("access: " + gain);
        }
    };
    const RuleIndex old_rules(before.access);
    const RuleIndex new_rules(after.access);
    for (const MeshFile* file : {&before, &after}) {
        for (const envelope::AccessRule& rule : file->access) {
            if (rule.service.find('*') == std::string::npos) {
                compare(old_rules.find(rule.service), new_rules.find(rule.service));
            }
        }
    }
    compare_patterns(before, after, compare);
    if (list_admits_more(before.state_readers, after.state_readers)) {
        found.insert("state_readers: more machines than " +
                     envelope::flow_list(*before.state_readers) + " may read the state");
    }
    if (before.restricts_policies && !after.restricts_policies) {
        found.insert("policy_authors: not only the owners may set policies");
    }
    return {found.begin(), found.end()};
}

}  // namespace jetway::config
