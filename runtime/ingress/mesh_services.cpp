#include "runtime/ingress/mesh_services.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "envelope/json.h"
#include "faces/console/fields.h"
#include "router/services/candidate.h"
#include "runtime/client/subscribe.h"

namespace jetway::ingress {

namespace {

using envelope::Json;

constexpr base::Duration patience = std::chrono::seconds(5);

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

void MeshServices::follow(const std::set<std::string>& in_placements) {
    std::set<std::string> services = in_placements_ = in_placements;
    for (const auto& [name, service] : known_) {
        for (const Detour& detour : detours_of(name, service.policy)) {
            if (in_placements_.contains(name)) {
                services.insert(detour.service);
            }
        }
    }
    if (!std::includes(services_.begin(), services_.end(), services.begin(), services.end())) {
        began_ = runtime_.loop().now();
        was_ready_ = false;
    }
    services_ = services;
    std::erase_if(known_, [&](const auto& one) { return !services_.contains(one.first); });
    std::erase_if(answers_, [&](const auto& one) { return !services_.contains(one.first); });
    std::erase_if(revisions_, [&](const auto& one) { return !services_.contains(one.first); });
    tend_.set(runtime_.loop().now());
}

void MeshServices::set_via_router(bool is_on) {
    if (std::exchange(is_via_router_, is_on) != is_on) {
        for (const auto& [service, answer] : answers_) {
            known_[service] = service_of(service, answer);
        }
    }
}

bool MeshServices::is_ready() const {
    return known_.size() == services_.size() || runtime_.loop().now() >= began_ + patience;
}

// Asks for the services that the router isn't asked for yet.
void MeshServices::tend() {
    tend_.set(runtime_.loop().now() + std::chrono::seconds(1));
    close_unused_ways();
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
    client::SubscribeOptions options{.with_policy = true};
    if (known_.contains(service) &&
        std::ranges::any_of(known_.at(service).instances, &Instance::is_ejected)) {
        options.longest_wait = std::chrono::milliseconds(250);  // a breaker half-opens in silence
    }
    client::subscribe(
        router_, service, known != revisions_.end() ? std::optional(known->second) : std::nullopt,
        runtime_.loop().now(), patience,
        [this, service](const base::Result<Json>& answer) {
            asked_.erase(service);
            if (answer) {
                on_answer(service, *answer);
            }
        },
        options);
}

void MeshServices::on_answer(const std::string& service, const Json& answer) {
    const std::uint64_t revision = console::number_at(answer, "revision");
    if (!services_.contains(service)) {
        return;
    }
    const auto [known, fresh] = revisions_.try_emplace(service, revision);
    if (!fresh && known->second == revision) {
        tend_.set(runtime_.loop().now());
        return;
    }
    known->second = revision;
    answers_[service] = answer;
    known_[service] = service_of(service, answer);
    const bool has_failed = !revisions_.contains(service);
    follow(std::set(in_placements_));
    if (has_failed) {
        tend_.set(runtime_.loop().now() + std::chrono::seconds(1));
    }
    on_change_();
}

// An old process of HAProxy may still send a request to an instance that has left.
void MeshServices::close_unused_ways() {
    static constexpr base::Duration way_lifetime = std::chrono::minutes(2);
    const base::Instant now = runtime_.loop().now();
    for (const auto& [name, service] : known_) {
        for (const Instance& instance : service.instances) {
            if (const auto way = ways_.find(instance.address); way != ways_.end()) {
                way->second.needed_at = now;
            }
        }
    }
    std::erase_if(ways_, [now](const auto& way) {
        return way.second.needed_at + way_lifetime < now && way.second.forwards->empty();
    });
}

Service MeshServices::service_of(const std::string& service, const Json& answer) {
    const auto policy = services::parse_policy(console::text_at(answer, "policy"));
    Service now{.policy = policy ? *policy : services::Policy(),
                .is_via_router = is_via_router_ || console::flag_at(answer, "viaRouter"),
                .is_local_forbidden = console::flag_at(answer, "localForbidden")};
    if (console::flag_at(answer, "queued")) {  // the pool applies the policy
        services::Policy passing;
        passing.timeout = std::chrono::hours(24);
        passing.retry.attempts = 1;
        now.policy = passing;
        now.is_queued = now.is_via_router = true;
        now.instances.push_back(instance_of(service, Json::object(), true));
        return now;
    }
    for (const Json& instance : console::list_at(answer, "instances")) {
        now.instances.push_back(instance_of(service, instance, now.is_via_router));
    }
    return now;
}

Instance MeshServices::instance_of(const std::string& service, const Json& row, bool via_router) {
    const std::string machine = console::text_at(row, "machineId");
    const std::string number = std::to_string(console::number_at(row, "instance"));
    const auto address = envelope::parse_instance_address(console::text_at(row, "address"));
    Instance instance{
        .name = address ? instance_name(machine, *address)
                        : as_name(machine.empty() ? "pool:" + service : machine + ":" + number),
        .address = {},
        .weight = static_cast<std::uint32_t>(
            std::clamp<std::uint64_t>(console::number_at(row, "weight"), 1, UINT16_MAX)),
        .version = services::version_number(console::text_at(row, "version")),
        .is_ejected = console::flag_at(row, "ejected"),
        .local_service = machine == router_.machine_id() ? service : ""};
    if (address) {
        set_tls(instance, *address);
    }
    for (const Json& capability : console::list_at(row, "capabilities")) {
        instance.capabilities.push_back(services::capability_number(
            capability.is_string() ? capability.get<std::string>() : ""));
    }
    std::ranges::sort(instance.capabilities);
    if (address && has_ip_address(*address) && !via_router && machine == router_.machine_id()) {
        instance.address = place_of(*address);
        return instance;
    }
    // The same one after a restart: HAProxy still has it.
    const std::string path =
        folder_ + "/" + std::to_string(services::instance_id(service, instance.name)) + ".sock";
    instance.address = "unix@" + path;
    Way& way = ways_[instance.address];
    way.needed_at = runtime_.loop().now();
    const std::string to = machine.empty() ? service : service + "@" + machine;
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
    way.forwards->set_service(
        machine.empty() ? to : to + "#" + number);  // numbers begin again when a router restarts
    return instance;
}

}  // namespace jetway::ingress
