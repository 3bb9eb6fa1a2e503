#include "router/table/queries.h"

#include <array>
#include <tuple>

#include "envelope/address.h"
#include "envelope/cursor.h"
#include "router/services/slots.h"
#include "router/services/words.h"

namespace jetway::router {

bool is_query(std::string_view request) {
    static constexpr std::array<std::string_view, 10> paths = {
        "/v1/models", "/models",    "/api/tags", "/api/ps", "/api/version",
        "/health",    "/v1/health", "/healthz",  "/livez",  "/readyz"};
    const std::string_view method = services::next_part(request, " ");
    const std::string_view path = services::next_part(request, " ?");
    return (method == "HEAD" && path == "/") || (method == "POST" && path == "/api/show") ||
           ((method == "GET" || method == "HEAD") &&
            (std::ranges::count(paths, path) > 0 || path.starts_with("/v1/models/")));
}

bool is_query(const envelope::EnvelopeView& message) {
    const std::string method(envelope::find_header(message.headers, ":method"));
    return !message.is_answer() && message.stream.empty() &&
           (message.data.empty() ||
            envelope::Cursor(message.data).type() == envelope::Cursor::Type::nil) &&
           is_query((method.empty() ? "GET" : method) + " " +
                    std::string(envelope::find_header(message.headers, ":path")));
}

const MachineEntry* machine_for_query(const RouteTable& table, std::string_view destination) {
    const envelope::Address to = envelope::split_address(destination);
    const ServiceEntry* service = table.service(to.service);
    if (service == nullptr || !service->policy->has_direct_queries()) {
        return nullptr;
    }
    const services::Wanted marked{.capability =
                                      services::capability_number(services::queries_marker)};
    const MachineEntry* best = nullptr;
    std::tuple<bool, bool, std::uint64_t> best_rank;
    for (const Offer& server : service->offers) {
        const MachineEntry& machine = table.machine_at(server.machine);
        if (!server.up() || server.is_withdrawn || !marked.can(server.capabilities.get()) ||
            !machine.reachable() || (!to.machine.empty() && to.machine != machine.name)) {
            continue;
        }
        const bool is_failing = std::ranges::any_of(service->offers, [&](const Offer& worker) {
            return worker.is_failing && worker.machine == server.machine;
        });
        const decltype(best_rank) rank(!machine.self && !machine.is_sound(), is_failing,
                                       machine.cost);
        if (best == nullptr || rank < best_rank) {
            best = &machine;
            best_rank = rank;
        }
    }
    return best;
}

}  // namespace jetway::router
