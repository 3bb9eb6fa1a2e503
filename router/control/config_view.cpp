// The answer to `config`: the values that are in force at this machine, and where each comes from.
#include <nlohmann/json.hpp>

#include "envelope/digest.h"
#include "router/control/answers.h"
#include "router/links/mesh_records.h"

namespace jetway::router {

namespace {

std::string source_of_policy(const RouterState& router, const ServiceEntry& service) {
    if (router.forwarding.table().has_commanded_policy(service.name)) {
        return "a command at " + service.policy_machine;
    }
    return router.options.shared_policies.by_service.contains(service.name)
               ? "mesh.yml"
               : "the deployment file of " + service.policy_machine;
}

void add_policy_settings(Rows& rows, const RouterState& router) {
    std::map<std::string, std::pair<std::string, std::string>> policies;  // text and source
    for (const auto& [service, policy] : router.options.shared_policies.by_service) {
        policies[service] = {policy.text(), "mesh.yml"};
    }
    router.forwarding.table().for_each_service([&](const ServiceEntry& service) {
        if (service.policy_revision > 0) {
            policies[service.name] = {service.policy->text(), source_of_policy(router, service)};
        }
    });
    for (const auto& [service, policy] : policies) {
        rows.add("key", "policy", "value", service + ": " + policy.first, "source", policy.second);
    }
}

}  // namespace

nlohmann::ordered_json mesh_config_json(const ProcessFigures& figures) {
    const ProcessFigures::MeshConfig& config = figures.mesh_config;
    return {{"serial", config.serial},
            {"digest", config.digest},
            {"problem", config.problem},
            {"locked", config.is_locked},
            {"mostBytes", envelope::MeshDocument::text_bytes_max}};
}

Answer answer_config(const RouterState& router, const ControlRequest& request) {
    const ProcessFigures figures = router.figures();
    const envelope::MeshDocument none;
    const std::optional<envelope::MeshDocument>& held = router.records->document().held();
    const envelope::MeshDocument& document = held ? *held : none;
    nlohmann::ordered_json answer = router.begin("jetway.config/1");
    answer["meshConfig"] = mesh_config_json(figures);
    answer["appliedAt"] = document.issuer;
    answer["signedUnixMs"] = document.signed_unix_ms;
    if (request.flag("file")) {
        answer["document"] = held ? envelope::base64(envelope::pack_mesh_document(document)) : "";
    }
    Rows settings;
    if (figures.settings) {
        for (const auto& [key, value, source] : figures.settings()) {
            settings.add("key", key, "value", value, "source", source);
        }
    }
    add_policy_settings(settings, router);
    return packed(answer, {{"settings", &settings}});
}

}  // namespace jetway::router
