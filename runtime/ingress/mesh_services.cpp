#include "runtime/ingress/mesh_services.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "envelope/json.h"
#include "faces/console/fields.h"
#include "runtime/client/subscribe.h"
#include "services/candidate.h"

namespace jetway::ingress {

namespace {

using envelope::Json;

constexpr base::Duration patience = std::chrono::seconds(5);
constexpr std::uint64_t greatest_weight = 256;  // of HAProxy

}  // namespace

MeshServices::MeshServices(client::Runtime& runtime, const client::RouterAccess& access,
                           const Output& output, std::string folder,
                           std::function<void()> on_change)
    : runtime_(runtime),
      access_(access),
      output_(output),
      folder_(std::move(folder)),
      on_change_(std::move(on_change)),
      began_(runtime.now()),
      router_(runtime, access.router, access.options),
      tend_(runtime.loop(), [this] { tend(); }) {
    router_.set_events({.connected = [this] { tend(); }});
}

void MeshServices::follow(const std::set<std::string>& services) {
    if (!std::includes(services_.begin(), services_.end(), services.begin(), services.end())) {
        began_ = runtime_.loop().now();
        was_ready_ = false;
    }
    services_ = services;
    std::erase_if(servers_, [&](const auto& one) { return !services_.contains(one.first); });
    std::erase_if(revisions_, [&](const auto& one) { return !services_.contains(one.first); });
    tend_.set(runtime_.loop().now());
}

bool MeshServices::is_ready() const {
    return servers_.size() == services_.size() || runtime_.loop().now() >= began_ + patience;
}

// Asks for the services that the router isn't asked for yet.
void MeshServices::tend() {
    tend_.set(runtime_.loop().now() + std::chrono::seconds(1));
    if (is_ready() && !std::exchange(was_ready_, true)) {
        on_change_();
    }
    for (const std::string& service : services_) {
        if (router_.is_open() && asked_.insert(service).second) {
            ask(service);
        }
    }
}

void MeshServices::ask(const std::string& service) {
    const auto known = revisions_.find(service);
    client::subscribe(
        router_, service, known != revisions_.end() ? std::optional(known->second) : std::nullopt,
        runtime_.loop().now(), patience, [this, service](const base::Result<Json>& answer) {
            asked_.erase(service);
            if (answer) {
                on_answer(service, *answer);
            }
        });
}

void MeshServices::on_answer(const std::string& service, const Json& answer) {
    const std::uint64_t revision = console::number_at(answer, "revision");
    if (!services_.contains(service)) {
        return;
    }
    const auto [known, fresh] = revisions_.try_emplace(service, revision);
    if (!fresh && known->second == revision) {
        return;
    }
    known->second = revision;
    std::vector<Server> servers;
    for (const Json& instance : console::list_at(answer, "instances")) {
        servers.push_back(server_of(service, instance, console::flag_at(answer, "viaRouter")));
    }
    servers_[service] = std::move(servers);
    if (revisions_.contains(service)) {  // after a failure, tend() comes at its usual time
        tend_.set(runtime_.loop().now());
    }
    on_change_();
}

// A socket stays open as long as this program runs: requests may still use it when its instance has
// been drained.
Server MeshServices::server_of(const std::string& service, const Json& instance, bool via_router) {
    const std::string machine = console::text_at(instance, "machineId");
    const std::string number = std::to_string(console::number_at(instance, "instance"));
    Server server{.name = machine + ":" + number,
                  .address = {},
                  .weight = static_cast<std::uint32_t>(std::clamp<std::uint64_t>(
                      console::number_at(instance, "weight"), 1, greatest_weight))};
    const auto address = envelope::parse_instance_address(console::text_at(instance, "address"));
    using Scheme = envelope::InstanceAddress::Scheme;
    server.encrypted = address && address->scheme == Scheme::https;
    const bool is_number =
        address && !io::numeric_addresses(io::Endpoint::tcp(address->host, address->port)).empty();
    if (is_number && !via_router && machine == router_.machine_id()) {
        // Numbers begin again when the router restarts. So the name has the port, too.
        server.name += ":" + std::to_string(address->port);
        server.address = address->host + ":" + std::to_string(address->port);
        return server;
    }
    const std::string to = service + "@" + machine + "#" + number;
    // The same one after a restart: HAProxy still has it.
    const std::string path =
        folder_ + "/" + std::to_string(services::instance_id(service, server.name)) + ".sock";
    server.address = "unix@" + path;
    Way& way = ways_[to];
    if (way.listener == nullptr) {
        way.forwards = std::make_unique<client::Forwards>(
            runtime_.loop(), access_, to,
            [this, to](const base::Error& why) { output_.fail("connection to " + to, why); });
        auto listener = io::Listener::open(
            runtime_.loop(), io::Endpoint::unix_socket(path),
            [&way](std::unique_ptr<io::Stream> from) { way.forwards->add(std::move(from)); });
        if (listener) {
            way.listener = std::move(*listener);
        } else {
            revisions_.erase(service);  // so that the next answer tries again
            output_.complain("the way to " + to + ": " + listener.error().detail);
        }
    }
    return server;
}

}  // namespace jetway::ingress
