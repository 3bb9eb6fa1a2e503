// RoleMesh: a joined mesh behind NAT whose rule names roles. Machines gain and lose roles, restart
// and go offline, and the last one announces roles that its certificate lacks.
#pragma once

#include <algorithm>
#include <list>

#include "envelope/digest.h"
#include "sim/world/service.h"
#include "tests/unit/sim/sites.h"

namespace jetway::sim {

class RoleMesh {
public:
    using Roles = std::vector<std::string>;

    explicit RoleMesh(std::uint64_t seed)
        : random_(seed),
          network_(draw_network()),
          world_(network_.topology, network_.options, seed) {
        network_.set_up(world_, random_);
        roles_.resize(world_.hosts());
        for (HostId id = 0; id < world_.hosts(); ++id) {
            world_.host(id).options.access.rules = {
                {.service = "vault", .call = Roles{"role:ci"}, .offer = Roles{"role:gpu"}}};
            world_.host(id).certificate.claims.is_ephemeral = id > 0 && random_.below(2) == 0;
            certify(id, id == liar() ? Roles() : draw_roles());
            world_.start(id, ++incarnation_);
            services_.emplace_back(id, Roles{"vault"}, ledger_, true).attach(world_);
            callers_.emplace_back(id, Roles(), ledger_).attach(world_);
        }
        pass(10);
    }

    // Returns the first violation, or an empty text.
    std::string run() {
        std::string wrong = check();
        for (int step = 0; step < 6 && wrong.empty(); ++step) {
            act(static_cast<HostId>(1 + random_.below(world_.hosts() - 2)));
            wrong = check();
        }
        return wrong;
    }
    std::size_t answers() const { return ledger_.answers(); }

private:
    Network draw_network() {
        std::vector<Place> places(3 + random_.below(3));
        for (Place& place : places) {
            place.site = 1 + random_.below(3);
        }
        return sites_of(places);
    }
    Roles draw_roles() {
        Roles roles{"ci", "gpu"};
        std::erase_if(roles, [this](const std::string&) { return random_.below(3) == 0; });
        return roles;
    }
    HostId liar() const { return static_cast<HostId>(world_.hosts() - 1); }
    std::int64_t clock() const {
        return (world_.now() - base::Instant()) / std::chrono::seconds(1);
    }
    void pass(int seconds) { world_.run_until(world_.now() + std::chrono::seconds(seconds)); }
    bool has(HostId id, const char* role) const { return std::ranges::count(roles_[id], role) > 0; }

    void certify(HostId id, const Roles& roles, std::int64_t lifetime = 86'400) {
        Host& host = world_.host(id);
        host.certificate.key = envelope::sha256_hex(base::as_bytes(host.name));
        host.certificate.not_before = clock() + 1;
        host.certificate.not_after = clock() + lifetime;
        host.certificate.claims.roles = roles_[id] = roles;
        router::RecordKeys keys =
            HostRecords::keys_of(host.certificate, [this] { return clock(); });
        if (id == liar()) {  // it forges a certificate, or has an accomplice sign for it
            keys.own.claims.roles = {"ci", "gpu"};
            router::PeerCertificate shown = keys.own;
            const bool has_accomplice = random_.below(2) == 0;
            shown.names = {has_accomplice ? "accomplice" : host.name};
            ++shown.not_before;
            keys.prove =
                HostRecords::keys_of(shown, {}, has_accomplice ? "the CA" : "its own").prove;
        }
        host.records.set_keys(keys);
        if (host.router) {
            host.router->set_keys(keys, world_.now());
            world_.turn(id);
        }
    }

    // The machine keeps its certificate, as a thief would.
    void take_role(HostId id) {
        const std::string role = random_.below(2) == 0 ? "ci" : "gpu";
        envelope::Revocation revocation{.machine = std::string(envelope::claims_subject),
                                        .issued_until = clock(),
                                        .keys = {envelope::role_key(world_.host(id).name, role)}};
        revocation.statement = envelope::revocation_statement(revocation);
        revocation.signature = World::ca_signature;
        static_cast<void>(world_.host(0).router->revoke(revocation, world_.now()));
        world_.turn(0);
        std::erase(roles_[id], role);
    }

    void act(HostId id) {
        const auto other = static_cast<HostId>(random_.below(world_.hosts()));
        switch (random_.below(4)) {
            case 0:
                take_role(id);
                return pass(1);
            case 1:
                certify(id, {"ci", "gpu"});
                return pass(3);
            case 2:
                certify(id, roles_[id], 10);
                roles_[id].clear();
                return pass(35);
            default:  // one machine is off while a role is taken away
                if (other == 0) {
                    take_role(id);
                }
                world_.crash(other, random_.below(2) == 0);
                if (other != 0) {
                    take_role(id);
                }
                pass(static_cast<int>(random_.below(60)));
                world_.start(other, ++incarnation_);
                return pass(90);
        }
    }

    std::string wrong_with_directories() const {
        for (HostId at = 0; at < liar(); ++at) {
            const router::Router& router = *world_.host(at).router;
            for (HostId of = 0; of < world_.hosts(); ++of) {
                const std::string& name = world_.host(of).name;
                if (router.records().roles().directory().roles_of(name) != roles_[of]) {
                    return world_.host(at).name + (of == liar() ? " believes an announced role"
                                                                : " has wrong roles of " + name);
                }
                const gossip::LearnedRoute* route = router.gossip().selected(name);
                const auto next =
                    route != nullptr ? world_.neighbour(at, route->link) : std::nullopt;
                if (next && next != of && world_.host(*next).certificate.claims.is_ephemeral) {
                    return "an ephemeral machine relays for " + name;
                }
            }
        }
        return {};
    }

    std::string check() {
        if (std::string wrong = wrong_with_directories(); !wrong.empty()) {
            return wrong;
        }
        std::map<std::uint64_t, bool> calls;  // true if allowed
        for (Service& caller : callers_) {
            for (HostId to = 0; to < world_.hosts() - (caller.host() == liar() ? 1 : 0); ++to) {
                calls[caller.send_to(world_, "vault@" + world_.host(to).name)] =
                    has(caller.host(), "ci") && has(to, "gpu");
            }
        }
        pass(8);
        for (const auto& [number, is_allowed] : calls) {
            const Ledger::Entry& call = ledger_.entries().at(number);
            if (is_allowed ? call.answered == 0 : call.delivered > 0 || call.refused == 0) {
                return world_.host(call.from).name + " calls " + call.destination +
                       (is_allowed ? " in vain: " + call.refusal.detail : " without a refusal");
            }
        }
        return {};
    }

    base::Random random_;
    Network network_;
    Ledger ledger_;
    std::list<Service> services_;
    std::list<Service> callers_;
    World world_;
    std::vector<Roles> roles_;  // the true ones
    std::uint64_t incarnation_ = 1'000;
};

}  // namespace jetway::sim
