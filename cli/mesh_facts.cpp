#include "cli/mesh_facts.h"

#include <unistd.h>

#include "cli/output.h"
#include "envelope/digest.h"
#include "faces/console/call_hints.h"
#include "faces/console/commands.h"
#include "faces/console/fields.h"
#include "faces/console/text.h"
#include "router/services/words.h"

namespace jetway::cli {

namespace {

base::Result<envelope::Json> explain(client::Client& router, const std::string& destination,
                                     base::Duration timeout) {
    const envelope::Json arguments = {{"destination", destination}, {"partial", true}};
    return client::control(router, {"explain", arguments, {}}, timeout);
}

// Reads `offers render; calls archive, log-*`.
envelope::Limits limits_of_text(std::string_view text) {
    envelope::Limits limits;
    for (std::vector<std::string>* list : {&limits.offer, &limits.call}) {
        std::string_view words = services::next_part(text, ";");
        services::next_part(words, " ");  // the verb
        while (!words.empty()) {
            list->emplace_back(services::next_part(words, ", "));
        }
    }
    return limits;
}

void add_claims(MeshFacts& facts, const std::string& machine, const envelope::Json& row) {
    if (const std::string limits = console::text_at(row, "limits"); !limits.empty()) {
        facts.limits[machine] = limits_of_text(limits);
    }
    for (const envelope::Json& role : console::list_at(row, "roles")) {
        facts.roles[machine].insert(role.is_string() ? role.get<std::string>() : "");
    }
    if (console::flag_at(row, "ephemeral")) {
        facts.ephemeral.insert(machine);
    }
}

void add_graph_facts(MeshFacts& facts, const envelope::Json& graph) {
    for (const char* list : {"machines", "missing"}) {
        for (const envelope::Json& row : console::list_at(graph, list)) {
            const std::string machine = console::text_at(row, "machineId");
            add_claims(facts, machine, row);
            if (console::flag_at(row, "reachable")) {
                facts.reachable.push_back(machine);
            } else if (!facts.ephemeral.contains(machine)) {
                facts.offline.insert(machine);
            }
            for (const envelope::Json& service : console::list_at(row, "services")) {
                if (service.is_string()) {
                    facts.instances[service.get<std::string>()].insert(machine);
                } else if (!console::flag_at(service, "onlyPolicy")) {
                    facts.instances[console::text_at(service, "name")].insert(machine);
                }
            }
        }
    }
    for (const envelope::Json& row : console::list_at(graph, "cutOff")) {
        for (const envelope::Json& machine : console::list_at(row, "machines")) {
            facts.offline.insert(machine.is_string() ? machine.get<std::string>() : "");
        }
    }
}

// The reverse of AccessRule::text().
envelope::AccessRule rule_of_text(std::string_view text) {
    envelope::AccessRule rule{.service = std::string(services::next_part(text, ":"))};
    std::vector<std::string>* list = nullptr;
    while (!text.empty()) {
        const std::string_view word = services::next_part(text, " ,[]{}");
        if (word == "call:" || word == "offer:") {
            list = &(word == "call:" ? rule.call : rule.offer).emplace();
        } else if (list != nullptr && !word.empty()) {
            list->emplace_back(word);
        }
    }
    return rule;
}

}  // namespace

envelope::RoleLookup MeshFacts::role_lookup() const {
    const auto has_role = [this](std::string_view machine, std::string_view role) {
        const auto found = roles.find(machine);
        return found != roles.end() && found->second.contains(std::string(role));
    };
    const auto limits_of = [this](std::string_view machine) {
        const auto found = limits.find(machine);
        return found != limits.end() ? &found->second : nullptr;
    };
    return {.has = has_role, .limits_of = limits_of};
}

OwnRules read_own_rules(client::Client& router, const MeshFacts& mesh, base::Duration timeout) {
    std::set<std::string> providers;
    for (const auto& [service, machines] : mesh.instances) {
        providers.insert(machines.begin(), machines.end());
    }
    std::vector<std::string> left = mesh.reachable;
    std::erase_if(left, [&](const std::string& one) { return !providers.contains(one); });
    OwnRules own;
    while (!left.empty()) {
        // Each answer also lists all rules of mesh.yml, so only a few are held at a time.
        const std::vector<std::string> batch(
            left.end() - std::min<std::ptrdiff_t>(std::ssize(left), 16), left.end());
        left.resize(left.size() - batch.size());
        for (const auto& [machine, answer] :
             client::control_all(router, "config", batch, timeout)) {
            if (!answer) {
                continue;
            }
            for (const envelope::Json& row : console::list_at(*answer, "settings")) {
                if (console::text_at(row, "key") == "access" &&
                    console::text_at(row, "source") == "deployment.yml") {
                    own[machine].roles = mesh.role_lookup();
                    own[machine].rules.push_back(rule_of_text(console::text_at(row, "value")));
                }
            }
        }
    }
    return own;
}

base::Result<MeshFacts> read_mesh_facts(client::Client& router, base::Duration timeout) {
    std::map<std::string, envelope::Json> answers;
    for (const char* request : {"graph", "certificates", "policy", "decisions"}) {
        base::Result<envelope::Json> answer =
            client::control(router, {request, nullptr, {}}, timeout);
        if (!answer) {
            return answer.error();
        }
        answers[request] = std::move(*answer);
    }
    MeshFacts facts;
    add_graph_facts(facts, answers["graph"]);
    if (const auto topics = client::control(router, {"topics", nullptr, {}}, timeout)) {
        for (const envelope::Json& row : console::list_at(*topics, "publishers")) {
            facts.topic_names.insert(console::text_at(row, "name"));
        }
    }
    for (const envelope::Json& row : console::list_at(answers["certificates"], "issued")) {
        facts.offline.insert(console::text_at(row, "machineId"));
    }
    for (const std::string& machine : facts.reachable) {
        facts.offline.erase(machine);
    }
    for (const envelope::Json& row : console::list_at(answers["policy"], "services")) {
        if (console::number_at(row, "revision") > 0) {
            facts.policies[console::text_at(row, "name")] = {console::text_at(row, "policy"),
                                                             console::text_at(row, "setAt")};
        }
    }
    for (const envelope::Json& row : console::list_at(answers["decisions"], "decisions")) {
        if (console::text_at(row, "kind") == "policy") {
            facts.commanded[console::text_at(row, "service")] = {console::text_at(row, "value"),
                                                                 console::text_at(row, "setAt")};
        }
    }
    return facts;
}

base::Result<std::optional<envelope::MeshDocument>> read_document_at(client::Client& router,
                                                                     const std::string& machine,
                                                                     base::Duration timeout) {
    const auto answer = client::control(router, {"config", {{"file", true}}, machine}, timeout);
    if (!answer) {
        return answer.error();
    }
    const base::Result<envelope::MeshDocument> document = envelope::read_mesh_document(
        envelope::from_base64(console::text_at(*answer, "document")).value_or(base::Bytes()));
    return document ? std::optional(*document) : std::nullopt;
}

base::Result<void> clear_commanded_policy(client::Client& router, const std::string& service,
                                          base::Duration timeout) {
    const envelope::Json arguments = {{"service", service}, {"clear", true}, {"onlyPolicy", true}};
    const auto answer = client::control(router, {"decisions", arguments, {}}, timeout);
    return answer ? base::Result<void>() : answer.error();
}

void warn_if_refused(client::Client& router, const std::string& destination, std::string_view code,
                     const std::string& warning) {
    if (destination.empty() || ::isatty(STDERR_FILENO) == 0) {
        return;
    }
    const auto answer = explain(router, destination, std::chrono::seconds(1));
    if (answer && console::text_at(*answer, "code") == code) {
        complain(console::printable("warning: " + warning + ": " +
                                    console::text_at(*answer, "message")));
    }
}

void print_refusal(client::Client& router, const std::string& destination) {
    const auto way = explain(router, destination, std::chrono::seconds(1));
    if (way && !console::text_at(*way, "code").empty()) {
        complain(console::text_at(*way, "code") + ": " + console::text_at(*way, "message"));
    }
}

void print_call_hint(client::Client& router, const std::string& destination,
                     std::string_view code) {
    constexpr base::Duration timeout = std::chrono::milliseconds(250);
    if ((code != "no-route" && code != "timeout") || !router.is_open()) {
        return;
    }
    const auto services = client::control(router, {"services", nullptr, {}}, timeout);
    if (!services) {
        return;
    }
    const auto way = explain(router, destination, timeout);
    if (!way) {
        return;
    }
    std::string hint = console::misspelling_hint(*services, destination, *way);
    if (hint.empty() && code == "timeout") {
        hint =
            console::busy_instance_hint(*services, destination, console::text_at(*way, "policy"));
    }
    if (!hint.empty()) {
        complain(hint);
    }
}

std::string name_list(const std::vector<std::string>& names) {
    constexpr std::size_t shown_max = 20;
    std::string text;
    for (std::size_t i = 0; i < std::min(names.size(), shown_max); ++i) {
        text += (i > 0 ? ", " : "") + names[i];
    }
    return names.size() <= shown_max
               ? text
               : text + " and " + std::to_string(names.size() - shown_max) + " more";
}

}  // namespace jetway::cli
