#include "cli/plan/live.h"

#include <algorithm>

#include "cli/deployment_file.h"
#include "cli/find_router.h"
#include "cli/mesh_facts.h"
#include "cli/output.h"
#include "config/mesh_file.h"
#include "faces/console/fields.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

namespace {

using LinkCosts = std::map<std::pair<std::string, std::string>, std::uint16_t>;  // from and to

// A link counts if either end has it, so that a router that doesn't answer keeps its links.
LinkCosts links_that_are_up(const client::Answers& graphs) {
    LinkCosts links;
    for (const auto& [machine, graph] : graphs) {
        if (!graph) {
            complain("router@" + machine +
                     " does not say which links it has: " + graph.error().code);
            continue;
        }
        for (const envelope::Json& link : console::list_at(*graph, "links")) {
            const std::string peer = console::text_at(link, "machineId");
            if (console::text_at(link, "state") != "down" && peer != machine &&
                graphs.contains(peer)) {
                const auto cost = static_cast<std::uint16_t>(std::clamp<std::uint64_t>(
                    console::number_at(link, "cost"), 1, envelope::infinity - 1));
                links[{machine, peer}] = cost;
                links.try_emplace({peer, machine}, cost);
            }
        }
    }
    return links;
}

base::Result<config::Deployment> running_deployment(client::Client& router,
                                                    base::Duration timeout) {
    const base::Result<MeshFacts> mesh = read_mesh_facts(router, timeout);
    if (!mesh) {
        return mesh.error();
    }
    if (!mesh->offline.empty()) {
        complain("these members are offline, and are left out: " +
                 name_list({mesh->offline.begin(), mesh->offline.end()}));
    }
    const auto document = read_document_at(router, {}, timeout);
    const std::vector<envelope::AccessRule> access =
        config::parse_mesh_file(document && *document ? (*document)->text : "").file.access;
    std::map<std::string, config::MachineConfig> machines;
    for (const std::string& name : mesh->reachable) {
        config::MachineConfig& machine = machines[name];
        machine.name = machine.router.machine = name;
        machine.router.access.rules = access;
    }
    for (const auto& [service, names] : mesh->instances) {
        for (const std::string& name : names) {
            if (const auto machine = machines.find(name); machine != machines.end()) {
                machine->second.router.services.push_back(
                    {.name = service, .capabilities = {}, .version = {}});
            }
        }
    }
    const client::Answers graphs = client::control_all(router, "graph", mesh->reachable, timeout);
    for (const auto& [name, graph] : graphs) {
        machines[name].router.relays =
            !graph || !graph->contains("relays") || console::flag_at(*graph, "relays");
    }
    for (const auto& [ends, cost] : links_that_are_up(graphs)) {
        machines[ends.first].links.push_back(
            {.name = "to-" + ends.second, .peer = ends.second, .address = {}, .cost = cost});
    }
    config::Deployment deployment;
    for (auto& [name, machine] : machines) {
        deployment.machines.push_back(std::move(machine));
    }
    return deployment;
}

}  // namespace

std::optional<config::Deployment> read_studied_mesh(const std::string& verb,
                                                    const std::string& file,
                                                    const RouterOptions& router, int& exit_code) {
    if (file != live_mesh || !io::is_missing(file)) {
        std::optional<config::Deployment> deployment = read_deployment(file, exit_code);
        if (!deployment || !deployment->machines.empty()) {
            return deployment;
        }
        if (!choose_router(router.socket, read_environment())) {
            return read_listed_machines(verb, file, exit_code);  // it says what to do
        }
        complain(file + " lists no machines, so this is about the running mesh");
    }
    client::Runtime runtime;
    const auto client = reach_router(runtime, router, exit_code);
    if (!client) {
        return std::nullopt;
    }
    base::Result<config::Deployment> deployment = running_deployment(*client, router.timeout);
    if (!deployment) {
        exit_code = fail(verb + " at " + client->machine_id(), deployment.error());
        return std::nullopt;
    }
    return std::move(*deployment);
}

}  // namespace jetway::cli
