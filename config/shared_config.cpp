#include "config/shared_config.h"

#include <algorithm>

#include "base/units.h"
#include "config/settings.h"

namespace jetway::config {

SharedConfig::SharedConfig(const std::optional<envelope::MeshDocument>& document,
                           const std::string& damage) {
    if (!damage.empty()) {
        lock(damage +
             ". It asks its neighbours for a new copy, and `jetway apply` gives it one, too");
        return;
    }
    if (!document) {
        return;
    }
    CheckedMeshFile checked = parse_mesh_file(document->text);
    state_ = {.serial = document->serial, .digest = document->short_digest()};
    issuer_ = document->issuer;
    file_ = std::move(checked.file);
    if (const std::string change =
            document->signed_by.empty() ? changed_reading_of(document->text) : "";
        !change.empty()) {
        warning_ = "mesh.yml was applied by an earlier release, and " + change +
                   ": check `jetway config`, and run `jetway apply` again";
    }
    if (checked.problems.empty()) {
        return;
    }
    const std::string problem = format(checked.problems.front(), "mesh.yml");
    if (checked.are_rules_understood) {
        state_.problem =
            "it ignores a setting that it doesn't understand (" + problem + "): upgrade it";
    } else {
        lock("it doesn't understand the rules (" + problem +
             "): upgrade it, or run `jetway apply --rollback`");
    }
}

void SharedConfig::lock(const std::string& why) {
    state_.problem = "it refuses all calls, because " + why;
    state_.is_locked = true;
    // Without an `offer` list, programs stay attached, and the router still relays for others.
    file_.access = {{.service = "*", .call = std::vector<std::string>(), .is_shared = true}};
}

MachineConfig SharedConfig::combine(MachineConfig own) const {
    if ((state_.serial == 0 && !state_.is_locked) || !needs_certificates(own)) {
        return own;
    }
    router::Options& router = own.router;
    router.keeps_members = true;
    router.wait = file_.wait.value_or(router.wait);
    router.access.rules.edit().insert(router.access.rules.edit().begin(), file_.access.begin(),
                                      file_.access.end());
    router.access.state_readers = file_.state_readers;
    if (router.access.state_readers) {
        router.access.state_readers->push_back(issuer_);  // `apply` asks every router
    }
    if (state_.is_locked) {
        router.access.why_locked =
            "the router of " + own.name + " can't check calls: " + state_.problem;
    }
    // With `endpoints`, programs would connect around the routers, and so around the rules.
    own.names.endpoints = own.names.endpoints && file_.access.empty();
    std::set<std::string> seeds;
    std::ranges::transform(own.seeds, std::inserter(seeds, seeds.end()), &Address::text);
    for (const Address& seed : file_.seeds) {
        if (!own.refuse_unknown_neighbours && seeds.insert(seed.text()).second) {
            own.seeds.push_back(seed);
        }
    }
    for (const std::string& path : file_.settings.written) {
        if (!own.written.contains(path)) {
            find_setting(path).copy(file_.settings, own);
        }
    }
    router.shared_policies = {.issuer = issuer_,
                              .are_restricted = file_.restricts_policies,
                              .by_service = file_.policies};
    auto domains = std::make_shared<std::vector<std::pair<std::string, std::string>>>();
    for (const auto& [service, policy] : file_.policies) {
        if (!policy.domain.empty()) {
            domains->emplace_back(policy.domain, service);
        }
    }
    if (own.listed_domains != nullptr) {
        domains->insert(domains->end(), own.listed_domains->begin(), own.listed_domains->end());
    }
    own.listed_domains = std::move(domains);
    return own;
}

std::vector<router::ProcessFigures::Setting> SharedConfig::sources(const MachineConfig& own) const {
    const std::string of_machine = "deployment.yml";
    const std::string of_mesh = "mesh.yml";
    const MachineConfig combined = combine(own);
    std::vector<router::ProcessFigures::Setting> all;
    all.reserve(combined.router.access.rules.size());
    for (const envelope::AccessRule& rule : combined.router.access.rules) {
        all.push_back({"access", rule.text(),
                       !rule.is_shared    ? of_machine
                       : state_.is_locked ? "in place of mesh.yml"
                                          : of_mesh});
    }
    for (std::size_t i = 0; i < combined.seeds.size(); ++i) {
        all.push_back(
            {"seeds", combined.seeds[i].text(), i < own.seeds.size() ? of_machine : of_mesh});
    }
    for (const std::string_view path : shared_settings) {
        all.push_back({std::string(path), find_setting(path).text(combined),
                       own.written.contains(path)              ? of_machine
                       : file_.settings.written.contains(path) ? of_mesh
                                                               : "default"});
    }
    if (file_.wait) {
        all.push_back({"calls.wait", base::format_duration(*file_.wait), of_mesh});
    }
    if (own.names.endpoints != combined.names.endpoints) {
        all.push_back({"names.answer", "doors", "the access rules of mesh.yml"});
    }
    if (file_.state_readers) {
        all.push_back({"state_readers", envelope::flow_list(*file_.state_readers), of_mesh});
    }
    all.push_back({"policy_authors", file_.restricts_policies ? "owners" : "anyone",
                   file_.restricts_policies ? of_mesh : "default"});
    return all;
}

}  // namespace jetway::config
