#include "faces/ingress/explain.h"

#include "faces/ingress/conditions.h"

namespace jetway::ingress {

namespace {

void add_to_list(std::string& list, const std::string& item) {
    list += (list.empty() ? "" : ", ") + item;
}

std::string endpoint_list(const Placement& placement) {
    std::string all;
    for (const envelope::InstanceAddress& endpoint : placement.endpoints) {
        add_to_list(all, endpoint.text());
    }
    for (const std::string& service : placement.services) {
        add_to_list(all, "mesh:" + service);
    }
    return all;
}

}  // namespace

std::vector<std::string> explain(const Routing& routing, const Decision& decision) {
    if (!routing.services.empty() && decision.path.starts_with("/svc/")) {
        std::string all;
        for (const std::string& service : routing.services) {
            add_to_list(all, service);
        }
        return {decision.path + " is a message to a service. POST can ask these: " + all};
    }
    const auto to = routing.placements.find(decision.to);
    const auto key = routing.keys.find(decision.key);
    const bool is_routed = decision.route >= 1 && decision.route <= routing.routes.size();
    const std::string& first = is_routed                   ? routing.routes[decision.route - 1].to
                               : key != routing.keys.end() ? key->second
                                                           : routing.otherwise;
    std::vector<std::string> lines{
        decision.path + " goes to " + decision.to +
        (to != routing.placements.end() ? ": " + endpoint_list(to->second) : "")};
    if (is_routed) {
        lines.push_back("  route " + std::to_string(decision.route) + " (" +
                        conditions_of(routing.routes[decision.route - 1]) + ") leads to " + first);
    } else if (decision.key.empty()) {
        lines.push_back("  no route matches, there is no key, and the default is " + first);
    } else {
        lines.push_back(
            "  the key " + decision.key +
            (key != routing.keys.end() ? " leads to " : " is not listed, and the default is ") +
            first);
    }
    if (!routing.placements.contains(first)) {
        return lines;  // HAProxy has newer rules
    }
    const Placement& placement = routing.placements.at(first);
    bool is_decided = false;
    const auto tell = [&](const std::string& what, const std::string& name) {
        const bool matches = decision.rule == name;
        lines.push_back("  " + what +
                        (is_decided ? " is not tried"
                         : matches  ? " matches"
                                    : " does not match"));
        is_decided = is_decided || matches;
    };
    for (std::size_t i = 0; i < placement.rules.size(); ++i) {
        const Rule& rule = placement.rules[i];
        const std::string number = std::to_string(i + 1);
        tell("rule " + number + " (" + conditions_of(rule) + ", to " + rule.to + ")",
             "rule-" + first + "-" + number);
    }
    if (placement.canary) {
        tell("the canary (user " + decision.user + ", to " + placement.canary->to + ")",
             "canary-" + first);
    }
    if (!decision.service_rule.empty()) {
        lines.push_back("  rule " + decision.service_rule +
                        " of the service's policy matches: see `jetway policy`");
    }
    return lines;
}

}  // namespace jetway::ingress
