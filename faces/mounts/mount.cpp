#include "faces/mounts/mount.h"

#include <algorithm>
#include <utility>

#include "faces/mounts/backend.h"
#include "faces/mounts/mounted_file.h"

namespace jetway::mounts {

Mounts::~Mounts() {
    for (const auto& [name, service] : services_) {
        service->gone = true;
    }
}

void Mounts::update(std::vector<MountService> services, base::Instant now) {
    now_ = now;
    auto before = std::exchange(services_, {});
    for (MountService& fresh : services) {
        std::shared_ptr<Service>& service = services_[fresh.name];
        if (const auto known = before.find(fresh.name); known != before.end()) {
            service = std::move(known->second);
            before.erase(known);
        } else {
            service = std::make_shared<Service>();
            service->name = fresh.name;
        }
        service->chooser = fresh.chooser;
        const auto old = std::exchange(service->backends, {});
        for (MountInstance& instance : fresh.instances) {
            const std::uint64_t id = instance.id();
            if (service->by_id(id) != nullptr) {
                continue;  // registered at two machines
            }
            const auto same = std::find_if(old.begin(), old.end(),
                                           [id](const auto& one) { return one->id() == id; });
            if (same != old.end()) {
                (*same)->set(std::move(instance));
                service->backends.push_back(*same);
            } else {
                service->backends.push_back(
                    std::make_shared<Backend>(*this, fresh.name, std::move(instance), now));
            }
        }
        for (const std::shared_ptr<Backend>& backend : old) {
            if (service->by_id(backend->id()) == nullptr) {
                leave(backend);
            }
        }
    }
    for (const auto& [name, service] : before) {
        service->gone = true;
        for (const std::shared_ptr<Backend>& backend : std::exchange(service->backends, {})) {
            leave(backend);
        }
    }
}

void Mounts::leave(const std::shared_ptr<Backend>& backend) {
    backend->leave();
    leaving_.push_back(backend);
}

std::unique_ptr<File> Mounts::root(std::string_view service, std::string_view instance,
                                   const User& user, Parent parent) {
    const auto found = services_.find(service);
    if (found == services_.end()) {
        return nullptr;
    }
    std::uint64_t id = 0;
    if (!instance.empty()) {
        const auto& all = found->second->backends;
        const auto named = std::find_if(all.begin(), all.end(), [instance](const auto& backend) {
            return backend->what().name == instance;
        });
        if (named == all.end()) {
            return nullptr;
        }
        id = (*named)->id();
    }
    return std::make_unique<MountedFile>(
        std::make_shared<FileHandle>(*this, found->second, id, user, std::move(parent)));
}

void Mounts::probe(std::string_view service, const envelope::InstanceAddress& address,
                   const OnProbed& then) {
    const auto found = services_.find(service);
    if (found == services_.end()) {
        return;
    }
    const auto& all = found->second->backends;
    const auto backend = std::find_if(
        all.begin(), all.end(), [&](const auto& one) { return one->what().address == address; });
    if (backend != all.end()) {
        (*backend)->probe(then);
    }
}

Backend* Mounts::backend_of(LinkId link, base::Instant now) {
    now_ = now;
    const auto at = links_.find(link);
    return at == links_.end() ? nullptr : at->second;
}

void Mounts::on_connected(LinkId link, base::Instant now) {
    if (Backend* backend = backend_of(link, now)) {
        backend->on_connected();
    }
}

void Mounts::on_connect_failed(LinkId link, const base::Error& why, base::Instant now) {
    if (Backend* backend = backend_of(link, now)) {
        report(base::Report::Level::debug, "9P instance not reached", *backend, why);
        backend->on_connect_failed(why);
    }
}

void Mounts::on_bytes(LinkId link, base::ByteView bytes, base::Instant now) {
    if (Backend* backend = backend_of(link, now)) {
        backend->on_bytes(bytes);
    }
}

void Mounts::on_closed(LinkId link, const base::Error& why, base::Instant now) {
    if (Backend* backend = backend_of(link, now)) {
        report(base::Report::Level::debug, "9P instance closed", *backend, why);
        backend->on_closed(why);
    }
}

std::vector<std::shared_ptr<Backend>> Mounts::backends() const {
    std::vector<std::shared_ptr<Backend>> all;
    for (const auto& [name, service] : services_) {
        all.insert(all.end(), service->backends.begin(), service->backends.end());
    }
    all.insert(all.end(), leaving_.begin(), leaving_.end());
    return all;
}

void Mounts::on_deadline(base::Instant now) {
    now_ = now;
    for (const std::shared_ptr<Backend>& backend : backends()) {
        if (backend->next_deadline() <= now) {
            backend->on_deadline();
        }
    }
}

base::Instant Mounts::next_deadline() const {
    base::Instant next = base::never;
    for (const std::shared_ptr<Backend>& backend : backends()) {
        next = std::min(next, backend->next_deadline());
    }
    return next;
}

void Mounts::end_turn(base::Instant now) {
    now_ = now;
    for (const std::shared_ptr<Backend>& backend : backends()) {
        backend->end_turn();
        if (backend->done()) {
            backend->close();
            backend->end_turn();
        }
    }
    std::erase_if(leaving_, [](const auto& backend) { return backend->done(); });
}

Mounts::Effects Mounts::take_effects() {
    return std::exchange(effects_, {});
}

base::Bytes Mounts::take_output(LinkId link) {
    Backend* backend = backend_of(link, now_);
    return backend == nullptr ? base::Bytes() : backend->take_output();
}

void Mounts::report(base::Report::Level level, std::string event, const Backend& backend,
                    const base::Error& why) {
    base::Report report{level, std::move(event), {}};
    report.fields = {{"service", backend.service()},
                     {"instance", backend.what().name},
                     {"address", backend.what().address.text()}};
    if (!why.code.empty()) {
        report.fields.emplace_back("code", why.code);
        report.fields.emplace_back("why", why.detail);
    }
    effects_.reports.push_back(std::move(report));
}

std::string Mounts::statistics() const {
    std::string text;
    for (const auto& [name, service] : services_) {
        for (const std::shared_ptr<Backend>& backend : service->backends) {
            const Client* client = backend->client();
            const char* dialect = client == nullptr                     ? "-"
                                  : client->dialect() == Dialect::linux ? "9P2000.L"
                                                                        : "9P2000";
            const std::size_t requests = client == nullptr ? 0 : client->connection().unanswered();
            text += name + " " + backend->what().name + " " + backend->what().address.text() + " " +
                    (backend->usable() ? "up " : "out ") + dialect + " requests " +
                    std::to_string(requests) + " files " + std::to_string(backend->files()) + "\n";
        }
    }
    return text;
}

}  // namespace jetway::mounts
