#include "protocols/names/protected_names.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <sstream>

#include "envelope/address.h"
#include "envelope/claims.h"
#include "envelope/pattern.h"

namespace jetway::names {

namespace {

using envelope::AccessRule;

// `db-*` matches `db-1.ssh`, but that is more likely the instance of `ssh` at the machine `db-1`.
constexpr int rank_across_labels = 0;
constexpr int rank_of_pattern = 1;
constexpr int rank_of_exact_name = 2;
constexpr int rank_of_offer_list = 3;  // is added

bool matches_across_labels(const AccessRule& rule, std::string_view service) {
    return std::ranges::count(service, '.') > std::ranges::count(rule.service, '.');
}

int rank_of(const AccessRule& rule, std::string_view service) {
    const int by_name = rule.service.find('*') == std::string::npos ? rank_of_exact_name
                        : matches_across_labels(rule, service)      ? rank_across_labels
                                                                    : rank_of_pattern;
    return by_name + (rule.offer ? rank_of_offer_list : 0);
}

bool lists_ignoring_case(const AccessRule& rule, std::string_view machine) {
    return rule.offer && std::ranges::any_of(*rule.offer, [machine](const std::string& pattern) {
               return !envelope::role_of_entry(pattern).empty() ||
                      envelope::matches(lower_case(pattern), machine);
           });
}

// A machine with a role can have any name.
bool includes_entry(const std::vector<std::string>& list, const std::string& entry) {
    return envelope::role_of_entry(entry).empty()
               ? envelope::matches_any(list, entry)
               : std::ranges::count(list, entry) + std::ranges::count(list, "*") > 0;
}

// Empty if the name isn't below the domain.
std::string_view part_before(std::string_view name, std::string_view domain) {
    return is_subdomain(name, domain) ? name.substr(0, name.size() - domain.size() - 1)
                                      : std::string_view();
}

}  // namespace

std::string_view without_srv_labels(std::string_view name) {
    constexpr std::string_view over_tcp = "._tcp";
    return name.size() > over_tcp.size() && name.starts_with('_') && name.ends_with(over_tcp)
               ? name.substr(1, name.size() - 1 - over_tcp.size())
               : name;
}

void ProtectedNames::configure(Settings settings) {
    settings_ = std::move(settings);
    settings_.search.push_back(settings_.domain);
    listed_.clear();
    for (const DomainClaim& claim : settings_.listed) {
        if (settings_.access.find(claim.service) != nullptr) {
            listed_.emplace(claim.domain, claim.service);
        }
    }
    std::erase_if(holders_, [this](const auto& holder) {
        return settings_.access.find(holder.second.service) == nullptr;
    });
}

// True if every machine that may offer the service may offer those of the rule, too.
bool ProtectedNames::trusts(const AccessRule& rule, std::string_view service) const {
    const AccessRule* other = settings_.access.find(service);
    const auto is_within = [other](const AccessRule* outer) {
        return outer == nullptr || !outer->offer ||
               (other->offer && std::ranges::all_of(*other->offer, [outer](const auto& machines) {
                    return includes_entry(*outer->offer, machines);
                }));
    };
    // The machine's other file may narrow the rule.
    const AccessRule* narrower = settings_.access.find_both(rule.service)[rule.is_shared ? 1 : 0];
    return other != nullptr && is_within(&rule) && is_within(narrower);
}

bool ProtectedNames::has_offer_list(std::string_view service) const {
    const AccessRule* rule = settings_.access.find(service);
    return rule != nullptr && rule->offer;
}

// --- Names of services and instances

const AccessRule* ProtectedNames::rule_ignoring_case(std::string_view service) const {
    const AccessRule* best = settings_.access.find(service);
    if (best != nullptr && best->service == service) {
        return best;
    }
    for (const AccessRule& rule : settings_.access.rules) {
        const std::string lower = lower_case(rule.service);
        if (lower != rule.service && envelope::matches(lower, service) &&
            (best == nullptr || rank_of(rule, service) > rank_of(*best, service))) {
            best = &rule;
        }
    }
    return best;
}

// One way to read a name. Returns nothing unless it is, or can become, a protected name.
std::optional<ProtectedNames::Owner> ProtectedNames::reading(std::string_view machine,
                                                             std::string_view service) const {
    const AccessRule* rule = rule_ignoring_case(service);
    if (rule == nullptr) {
        return std::nullopt;
    }
    Owner owner{.service = std::string(service), .rule = rule, .rank = rank_of(*rule, service)};
    auto instances =
        settings_.access.find(service) == rule ? directory_->find(service) : std::nullopt;
    if (!instances) {
        for (const std::string& spelled : directory_->index().all_with_capitals(service)) {
            if (!instances && settings_.access.find(spelled) == rule) {
                instances = directory_->find(spelled);
                owner.service = spelled;
            }
        }
    }
    owner.exists = instances && machine.empty();
    for (const Instance& one : instances.value_or(std::vector<Instance>())) {
        if (lower_case(one.machine) == machine) {
            owner.machine = std::max(owner.machine, std::string(one.machine));
            owner.exists = true;
        }
    }
    const bool is_expected = (instances || !matches_across_labels(*rule, service)) &&
                             (machine.empty() || lists_ignoring_case(*rule, machine));
    const bool is_owned =
        owner.exists || is_expected ||
        directory_->has_had_door(machine.empty() ? owner.service
                                                 : envelope::make_address(owner.service, machine));
    return is_owned ? std::optional(owner) : std::nullopt;
}

std::optional<ProtectedNames::Owner> ProtectedNames::owner_of(std::string_view short_name) const {
    if (settings_.access.rules.empty()) {
        return std::nullopt;
    }
    short_name = without_srv_labels(short_name);
    std::vector<Owner> readings;
    const auto add = [&](std::string_view machine, std::string_view service) {
        if (std::optional<Owner> owner = reading(machine, service)) {
            readings.push_back(std::move(*owner));
        }
    };
    add({}, short_name);
    for (std::size_t dot = short_name.find('.'); dot != std::string_view::npos;
         dot = short_name.find('.', dot + 1)) {
        add(short_name.substr(0, dot), short_name.substr(dot + 1));
    }
    const auto best = std::ranges::max_element(readings, {}, &Owner::rank);
    if (best == readings.end()) {
        return std::nullopt;
    }
    const auto instead = std::ranges::find_if(
        readings, [&](const Owner& one) { return one.exists && one.rule == best->rule; });
    return best->exists || instead == readings.end() ? *best : *instead;
}

// --- Names that resolvers derive

// The names that a program may have asked for, if its resolver asks for `name`.
std::vector<std::string_view> ProtectedNames::typed_names(std::string_view name) const {
    std::vector<std::string_view> typed{name};
    for (const std::string& domain : settings_.search) {
        if (const std::string_view before = part_before(name, domain); !before.empty()) {
            typed.push_back(before);
        }
    }
    return typed;
}

bool ProtectedNames::is_kept_from(const std::optional<Owner>& owner,
                                  std::string_view service) const {
    return owner && owner->service != service && (owner->exists || !trusts(*owner->rule, service));
}

bool ProtectedNames::is_domain_kept_from(std::string_view domain, std::string_view service) const {
    return std::ranges::any_of(owners_of(domain), [&](const std::string& owner) {
        return owner != service && !trusts(*settings_.access.find(owner), service);
    });
}

bool ProtectedNames::may_lead_to(std::string_view name, std::string_view service) const {
    // A resolver that follows the NS record would ask this service about all others.
    if (part_before(name, settings_.domain) == "ns" && !has_offer_list(service) &&
        std::ranges::any_of(settings_.access.rules,
                            [](const AccessRule& rule) { return rule.offer.has_value(); })) {
        return false;
    }
    return settings_.access.rules.empty() ||
           std::ranges::none_of(typed_names(name), [&](std::string_view typed) {
               const std::string_view short_name = part_before(typed, settings_.domain);
               return is_domain_kept_from(typed, service) ||
                      (typed != name && !short_name.empty() &&
                       is_kept_from(owner_of(short_name), service));
           });
}

// --- Domains

// False if the domain would take the name of another protected service or instance.
bool ProtectedNames::takes_no_name(std::string_view domain, std::string_view service) const {
    const AccessRule* own = settings_.access.find(service);
    return part_before(domain, settings_.domain) != "ns" &&
           std::ranges::none_of(typed_names(domain), [&](std::string_view typed) {
               std::optional<Owner> owner = owner_of(typed);
               // With a rule for `*`, a member could name a service or an instance like any domain.
               if (owner && own != nullptr && typed == domain &&
                   owner->rule->service.find('*') != std::string::npos &&
                   rank_of(*own, service) > owner->rank) {
                   owner.reset();
               }
               const std::string_view short_name = part_before(typed, settings_.domain);
               return is_kept_from(owner, service) ||
                      (!short_name.empty() && is_kept_from(owner_of(short_name), service));
           });
}

bool ProtectedNames::may_have_domain(std::string_view domain, std::string_view service) const {
    return settings_.access.rules.empty() ||
           (takes_no_name(domain, service) &&
            std::ranges::none_of(typed_names(domain), [&](std::string_view typed) {
                return typed != domain && is_domain_kept_from(typed, service);
            }));
}

// The protected services that have or had the domain, the oldest claim first. The file overrules
// all that members announce.
std::vector<std::string> ProtectedNames::owners_of(std::string_view domain) const {
    std::vector<std::string> owners;
    if (const auto listed = listed_.find(domain); listed != listed_.end()) {
        owners.push_back(listed->second);
    } else {
        for (auto [held, end] = holders_.equal_range(domain); held != end; ++held) {
            owners.push_back(held->second.service);
        }
        std::ranges::copy(directory_->claimants_of(domain), std::back_inserter(owners));
    }
    std::erase_if(owners, [&](const std::string& one) {
        return settings_.access.find(one) == nullptr || !takes_no_name(domain, one);
    });
    return owners;
}

// A service gets a domain only if all its owners trust it. So if services of different machines
// want the same one, neither gets it: nothing tells which of them the callers mean.
std::string ProtectedNames::service_of_domain(std::string_view domain) const {
    const std::vector<std::string> claimants = directory_->claimants_of(domain);
    if (claimants.empty()) {
        return {};
    }
    const std::vector<std::string> owners = owners_of(domain);
    std::set<const AccessRule*> rules;
    for (const std::string& owner : owners) {
        rules.insert(settings_.access.find(owner));
    }
    for (const std::vector<std::string>* candidates : {&owners, &claimants}) {
        for (const std::string& one : *candidates) {
            if (std::ranges::binary_search(claimants, one) &&
                std::ranges::all_of(rules, [&](const auto* rule) { return trusts(*rule, one); }) &&
                may_have_domain(domain, one)) {
                return one;
            }
        }
    }
    return {};
}

bool ProtectedNames::follow(const std::vector<DomainClaim>& claims,
                            const std::function<bool(const DomainClaim&)>& has_given_up) {
    const auto before = holders_;
    std::map<std::pair<std::string, std::string>, const DomainClaim*> present;
    for (const DomainClaim& claim : claims) {
        if (settings_.access.find(claim.service) != nullptr) {
            present.emplace(std::pair(claim.domain, claim.service), &claim);
        }
    }
    std::map<const AccessRule*, std::size_t> held;
    for (auto holder = holders_.begin(); holder != holders_.end();) {
        const auto same = present.extract({holder->first, holder->second.service});
        if (!same && has_given_up(holder->second)) {
            holder = holders_.erase(holder);
            continue;
        }
        holder->second = same ? *same.mapped() : holder->second;
        ++held[settings_.access.find(holder->second.service)];
        ++holder;
    }
    for (const auto& [key, claim] : present) {
        if (held[settings_.access.find(claim->service)]++ < holders_per_rule_max) {
            holders_.emplace(claim->domain, *claim);
        }
    }
    return holders_ != before;
}

std::string ProtectedNames::holders_text() const {
    std::string text;
    for (const auto& [domain, holder] : holders_) {
        text += domain + " " + holder.service + " " + holder.set_at + "\n";
    }
    return text;
}

void ProtectedNames::read_holders(std::string_view text) {
    std::istringstream lines{std::string(text)};
    for (std::string line; std::getline(lines, line);) {
        DomainClaim claim;
        std::istringstream(line) >> claim.domain >> claim.service >> claim.set_at;
        const auto [first, end] = holders_.equal_range(claim.domain);
        if (settings_.access.find(claim.service) != nullptr &&
            std::none_of(first, end, [&](const auto& held) { return held.second == claim; })) {
            holders_.emplace(claim.domain, claim);
        }
    }
}

}  // namespace jetway::names
