#include "sim/applies.h"

#include <algorithm>

#include "envelope/digest.h"

namespace jetway::sim {

namespace {

constexpr HostId issuer_host = 0;
constexpr const char* guarded_service = "guarded";

envelope::MeshDocument signed_by_ca(envelope::MeshDocument document) {
    document.statement = envelope::mesh_statement(document);
    document.signature = HostRecords::ca_signature_of(document.statement);
    return document;
}

}  // namespace

Applies::Applies(World& world, std::uint64_t seed) : world_(world), random_(seed) {
    for (HostId host = 0; host < world.hosts(); ++host) {
        std::vector<std::string> names{host + 1 == world.hosts() ? guarded_service
                                                                 : "caller" + std::to_string(host)};
        services_.emplace_back(std::make_unique<Service>(host, std::move(names), ledger_))
            ->attach(world);
    }
}

void Applies::apply() {
    if (!world_.runs(issuer_host)) {
        return;
    }
    router::MeshRecords& records = world_.host(issuer_host).router->records(world_.now());
    std::string callers;
    for (HostId host = 0; host < world_.hosts(); ++host) {
        callers += random_.below(2) == 0 ? "\"" + world_.host(host).name + "\", " : "";
    }
    const std::optional<envelope::MeshDocument>& present = records.document().held();
    signed_.push_back(
        signed_by_ca({.serial = present ? present->serial + 1 : 1,
                      .signed_unix_ms = signed_.size(),
                      .issuer = world_.host(issuer_host).name,
                      .previous = envelope::sha256_hex({}),
                      .text = "access: {" + std::string(guarded_service) + ": {call: [" + callers +
                              (random_.below(4) == 0 ? "], offer: []}}\n" : "]}}\n")}));
    world_.story("the operator applies serial " + std::to_string(signed_.back().serial));
    if (const base::Result<void> added = records.add_document(signed_.back()); !added) {
        violation_ = "the issuer refuses a new document: " + added.error().detail;
    }
    world_.turn(issuer_host);
}

void Applies::schedule(base::Instant until) {
    const auto span =
        static_cast<std::uint64_t>((until - world_.now()) / std::chrono::milliseconds(1));
    for (std::uint64_t i = 2 + random_.below(8); i > 0; --i) {
        world_.at(world_.now() + std::chrono::milliseconds(random_.below(span + 1)), [this] {
            const std::uint64_t kind = random_.below(8);
            if (kind < 4) {
                apply();
            } else if (kind < 6) {
                offer_bad_document(kind == 4);
            } else if (kind == 6) {
                restart_with_other_copy(issuer_host, false);
            } else if (!std::exchange(has_damaged_, true)) {
                restart_with_other_copy(static_cast<HostId>(random_.below(world_.hosts())), true);
            }
        });
    }
}

void Applies::offer_bad_document(bool is_forged) {
    const auto host = static_cast<HostId>(random_.below(world_.hosts()));
    envelope::MeshDocument document = signed_[random_.below(signed_.size())];
    if (is_forged) {
        document.serial += 100;
        document.text.clear();
        document.statement = envelope::mesh_statement(document);
    }
    if (world_.runs(host)) {
        static_cast<void>(world_.host(host).router->records(world_.now()).add_document(document));
        world_.turn(host);
    }
}

void Applies::restart_with_other_copy(HostId id, bool is_damaged) {
    if (!world_.runs(id)) {
        return;
    }
    Host& host = world_.host(id);
    world_.story(host.name + (is_damaged ? " has a damaged copy" : " is restored from a backup"));
    world_.crash(id, false);
    is_damaged ? host.records.damage_document() : host.records.replace_document(signed_.front());
    world_.start(id, host.options.incarnation + 1);
    if (is_damaged && host.router->options().access.may_call(guarded_service, host.name)) {
        violation_ = host.name + " has a damaged copy, and allows calls";
    }
}

std::string Applies::wrong_with_history(HostId id) const {
    const Host& host = world_.host(id);
    const std::vector<envelope::MeshDocument>& obeyed = host.records.obeyed();
    for (std::size_t i = 0; i < obeyed.size(); ++i) {
        if (std::ranges::count(signed_, obeyed[i]) == 0) {
            return host.name + " has obeyed a forged document";
        }
        if (i > 0 && !obeyed[i].supersedes(obeyed[i - 1])) {
            return host.name + " has gone back to serial " + std::to_string(obeyed[i].serial);
        }
    }
    const std::vector<envelope::MeshDocument>& of_last =
        world_.host(services_.back()->host()).records.obeyed();
    return obeyed.empty() || of_last.empty() || obeyed.back() != of_last.back()
               ? host.name + " doesn't obey the same document as the others"
               : "";
}

std::string Applies::wrong_with_calls() {
    const std::uint64_t first = ledger_.entries().empty() ? 0 : ledger_.entries().rbegin()->first;
    for (const std::unique_ptr<Service>& service : services_) {
        if (world_.runs(service->host())) {
            service->send_to(world_, guarded_service);
        }
    }
    world_.run_until(world_.now() + std::chrono::seconds(3));
    const std::string& text = world_.host(services_.back()->host()).records.obeyed().back().text;
    for (auto entry = ledger_.entries().upper_bound(first); entry != ledger_.entries().end();
         ++entry) {
        const std::string& caller = world_.host(entry->second.from).name;
        const bool is_allowed = text.find("\"" + caller + "\"") != std::string::npos &&
                                text.find("offer") == std::string::npos;
        if (is_allowed ? entry->second.delivered == 0 : entry->second.refused == 0) {
            return caller + (is_allowed
                                 ? " may call, and was not served: " + entry->second.refusal.detail
                                 : " may not call, and was not refused");
        }
    }
    return {};
}

std::string Applies::wrong_at_rest() {
    for (HostId host = 0; violation_.empty() && host < world_.hosts(); ++host) {
        violation_ = world_.runs(host) ? wrong_with_history(host) : "";
    }
    return violation_.empty() ? wrong_with_calls() : violation_;
}

}  // namespace jetway::sim
