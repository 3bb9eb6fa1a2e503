#include "faces/console/doctor_servers.h"

#include <algorithm>
#include <array>
#include <optional>

#include "faces/console/fields.h"
#include "router/services/slots.h"

namespace jetway::console {

using envelope::Json;

namespace {

constexpr std::array worker_kinds = {"an http:// server", "a server without http://",
                                     "a program that attaches"};

// An index of `worker_kinds`. A server without slots is no worker, and has a finding of its own.
std::optional<std::size_t> worker_kind_of(const Json& instance) {
    const std::string address = text_at(instance, "address");
    if (has_slots(instance) && !address.empty()) {
        return address.starts_with("http://") ? 0U : 1U;
    }
    if (address.empty() && text_at(instance, "health") == "up") {
        return 2U;
    }
    return std::nullopt;
}

void examine_workers(const Json& instances, const std::vector<RouterAnswers>& routers,
                     std::vector<Finding>& found) {
    std::array<std::size_t, worker_kinds.size()> counts{};
    for (const Json& row : instances) {
        if (const auto kind = worker_kind_of(row)) {
            ++counts[*kind];
        }
    }
    const auto usual = static_cast<std::size_t>(std::ranges::max_element(counts) - counts.begin());
    for (const Json& row : instances) {
        const std::string name = text_at(row, "name");
        const auto router =
            std::ranges::find(routers, text_at(row, "machineId"), &RouterAnswers::machine);
        if (router == routers.end() || !router->pools.contains("pools")) {
            continue;
        }
        const bool is_pool = lists_pool(*router, name);
        const std::size_t kind = worker_kind_of(row).value_or(usual);
        if (!is_pool && has_slots(row)) {
            found.push_back({Finding::Severity::warning, router->machine,
                             "the slots of " + name + " have no effect, because it is no pool",
                             "jetway policy " + name + " pool wait=10m"});
        } else if (is_pool && kind != usual) {
            found.push_back({Finding::Severity::note, router->machine,
                             "the pool " + name + " has mixed kinds of workers: this one is " +
                                 worker_kinds[kind] + ", and another is " + worker_kinds[usual] +
                                 "; give each kind a pool of its own",
                             "jetway explain " + name});
        }
    }
}

}  // namespace

bool has_slots(const Json& instance) {
    return joined_at(instance, "capabilities").find(services::slots_prefix) != std::string::npos;
}

bool lists_pool(const RouterAnswers& router, const std::string& name) {
    return std::ranges::any_of(list_at(router.pools, "pools"),
                               [&name](const Json& pool) { return text_at(pool, "name") == name; });
}

Json services_with_slots(const Json& answer) {
    Json all = Json::object();
    for (const Json& row : list_at(answer, "services")) {
        if (has_slots(row)) {
            all[text_at(row, "name")] = Json::array();
        }
    }
    for (const Json& row : list_at(answer, "services")) {
        if (const auto rows = all.find(text_at(row, "name"));
            rows != all.end() && flag_at(row, "reachable")) {
            rows->push_back(row);
        }
    }
    return all;
}

void find_server_mistakes(const std::vector<RouterAnswers>& routers, std::vector<Finding>& found) {
    for (const RouterAnswers& router : routers) {
        for (const Json& instances : router.with_slots) {
            examine_workers(instances, routers, found);
        }
    }
}

}  // namespace jetway::console
