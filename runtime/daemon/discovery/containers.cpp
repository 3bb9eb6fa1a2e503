#include "runtime/daemon/discovery/containers.h"

#include <nlohmann/json.hpp>
#include <utility>

#include "base/spelling.h"
#include "envelope/instance_address.h"
#include "faces/console/fields.h"
#include "runtime/daemon/discovery/container_engine.h"
#include "runtime/daemon/discovery/container_entry.h"

namespace jetway::daemon {

namespace {

using envelope::Json;
using router::ControlRequest;

constexpr std::string_view usual_socket = "/var/run/docker.sock";

bool same(const ControlRequest& a, const ControlRequest& b) {
    return a.name == b.name && a.texts == b.texts && a.numbers == b.numbers;
}

// Root may always change the router, and only root and the engine's own users start containers.
router::Arrival engine_arrival() {
    router::Arrival who;
    who.peer_address = "the container engine";
    who.user = {.uid = 0, .gid = 0};
    return who;
}

}  // namespace

Containers::Containers(Carriers& carriers) : carriers_(carriers) {}

Containers::~Containers() = default;

void Containers::follow(const std::string& engine) {
    const std::string socket =
        base::lower_case(engine) == "docker" ? std::string(usual_socket) : engine;
    if (socket == socket_) {
        return;
    }
    socket_ = socket;
    engine_ = nullptr;
    update(Json::array());
    if (!socket.empty()) {
        engine_ = std::make_unique<ContainerEngine>(
            carriers_.loop(), socket, [this](const Json& containers) { update(containers); },
            [this](const base::Error& why) { report("containers unknown", socket_, why); });
    }
}

bool Containers::is_registered(const services::InstanceKey& instance) const {
    const auto address = envelope::parse_instance_address(instance.second);
    return address && carriers_.router().services().registrations().find(
                          instance.first, address->text()) != nullptr;
}

bool Containers::has(const services::InstanceKey& instance) const {
    for (auto one = known_.lower_bound({instance.first, {}});
         one != known_.end() && one->first.first == instance.first; ++one) {
        const auto address = envelope::parse_instance_address(one->first.second);
        if (address && address->text() == instance.second) {
            return true;
        }
    }
    return false;
}

void Containers::update(const Json& containers) {
    std::map<services::InstanceKey, Registered> present;
    for (const Json& container : containers) {
        const Json& labels = console::object_at(container, "Labels");
        const std::string service = console::text_at(labels, "jetway.service");
        base::Result<ControlRequest> wanted = registration_of(container);
        if (!wanted) {
            report("container not registered",
                   service + " in " + console::text_at(container, "Id").substr(0, 12),
                   wanted.error());
            continue;
        }
        const std::string domain = console::text_at(labels, "jetway.domain");
        std::pair<std::string, std::string> key(service, wanted->texts.at("address"));
        const auto before = known_.find(key);
        const bool is_known = before != known_.end() && same(before->second.request, *wanted) &&
                              before->second.domain == domain && is_registered(key);
        if (!is_known && !carry_out(*wanted)) {
            continue;
        }
        if (!is_known && !domain.empty()) {
            carry_out({.name = "policy",
                       .texts = {{"service", service}, {"policy", "domain=" + domain}}});
        }
        present.emplace(std::move(key), Registered{std::move(*wanted), domain});
    }
    for (const auto& [key, request] : known_) {
        if (!present.contains(key) && is_registered(key)) {
            carry_out(
                {.name = "deregister", .texts = {{"service", key.first}, {"address", key.second}}});
        }
    }
    known_ = std::move(present);
    carriers_.turn();
}

bool Containers::carry_out(const ControlRequest& request) {
    const auto done = carriers_.router().ask(request, engine_arrival(), carriers_.loop().now());
    if (!done) {
        report("container refused", request.name + " " + request.texts.at("service"), done.error());
    }
    return done.has_value();
}

void Containers::report(const std::string& event, const std::string& what, const base::Error& why) {
    const auto report = failures_.note(event + what + why.code,
                                       {base::Report::Level::warning,
                                        event,
                                        {{"what", what}, {"code", why.code}, {"why", why.detail}}},
                                       carriers_.loop().now());
    if (report) {
        carriers_.report(*report);
    }
}

}  // namespace jetway::daemon
