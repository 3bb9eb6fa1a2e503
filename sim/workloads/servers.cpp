#include "sim/workloads/servers.h"

#include <algorithm>

namespace jetway::sim {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr std::string_view served = "db";
constexpr base::Duration renewal = seconds(1);
constexpr base::Duration convalescence_max = seconds(10);  // until its checks have passed again
// After this time without faults, every router must know which servers are well.
constexpr base::Duration servers_rest = seconds(20);

}  // namespace

Servers::Servers(Stage& stage, std::uint64_t seed)
    : stage_(stage), world_(stage.world), random_(seed), budgets_(world_.hosts()) {
    const std::size_t count = 2 + random_.below(4);
    for (std::size_t i = 0; i < count; ++i) {
        all_.push_back({.host = stage.any_host(random_),
                        .address = "tcp://10.0.0." + std::to_string(i + 1) + ":80",
                        .version = i % 2 == 0 ? "v1" : "v2"});
        world_.at(world_.now() + milliseconds(random_.below(1'000)), [this, i] { renew(i); });
    }
    world_.set_probes(
        [this](HostId host, const std::string& address) { return check_server(host, address); });
    world_.serve(served, [this](HostId host, const auto& incoming) { serve(host, *incoming.end); });
}

services::ProbeOutcome Servers::check_server(HostId /*host*/, const std::string& address) const {
    const auto server = std::find_if(
        all_.begin(), all_.end(), [&address](const Server& one) { return one.address == address; });
    return server == all_.end() || !server->ill ? services::ProbeOutcome::answered
                                                : services::ProbeOutcome::refused;
}

void Servers::begin(const Period& period) {
    for (std::size_t i = 0; i < all_.size(); ++i) {
        if (random_.below(2) == 0) {
            const base::Instant ill = stage_.any_time(random_, period.until);
            world_.at(ill, [this, i] { all_[i].ill = true; });
            all_[i].illnesses.emplace_back(
                ill, std::min(period.until, ill + milliseconds(random_.below(8'000))));
            world_.at(all_[i].illnesses.back().second, [this, i] { all_[i].ill = false; });
        }
    }
    for (std::uint64_t i = random_.below(period.is_calm ? 20 : 300); i > 0; --i) {
        const HostId host = stage_.any_host(random_);
        world_.at(stage_.any_time(random_, period.until), [this, host] { connect(host); });
    }
    // Their leases are renewed and their health is checked all the time.
    stage_.timeline.note_use(Work::servers, world_.now(), period.until);
}

// Invented catalogs can say anything about servers.
void Servers::fail(const std::string& what) {
    const std::vector<const Incident*> now = stage_.timeline.during(world_.now(), world_.now());
    std::ranges::count(now, Effect::false_routes, &Incident::effect) > 0
        ? stage_.judge.fail_unless(Exemption::false_routes, what)
        : stage_.judge.fail_unless_corrupted(what);
}

void Servers::finish() {
    // A confined member may set no policy.
    world_.ask(stage_.plan.rented_limits ? 0 : stage_.any_host(random_),
               {.name = "policy",
                .texts = {{"service", std::string(served)}, {"policy", "split=v1:80,v2:20"}},
                .flags = {},
                .numbers = {}});
    stage_.pass(servers_rest);
    fail(wrong_at_rest());
    fail(wrong_shares());
    renewing_ = false;
    stage_.pass(servers_rest);
    fail(wrong_at_rest());
}

// A program that registers its server, and renews the lease as long as it runs. If its machine is
// gone, it starts on another one.
void Servers::renew(std::size_t server) {
    if (!renewing_) {
        return;
    }
    if (world_.host(all_[server].host).is_gone) {
        all_[server].host = stage_.any_host(random_);
    }
    world_.ask(all_[server].host, {.name = "register",
                                   .texts = {{"service", std::string(served)},
                                             {"address", all_[server].address},
                                             {"version", all_[server].version},
                                             {"lease", "3s"},
                                             {"check", "tcp interval=2s timeout=1s"}},
                                   .flags = {},
                                   .numbers = {}});
    world_.at(world_.now() + renewal, [this, server] { renew(server); });
}

void Servers::connect(HostId host) {
    const std::string caller = "client-" + std::to_string(random_.below(100)) + "@m";
    if (!world_.runs(host)) {
        return;
    }
    Program& program = callers_.emplace_back(*this, host);
    program.call = {.what = "a connection to " + std::string(served),
                    .client = Failure::Client::stream,
                    .sent = world_.now(),
                    .ended = base::never,
                    .caller = host,
                    .receiver = host};
    for (const Server& server : all_) {
        if (stage_.plan.access.promises(served, stage_.name(host), stage_.name(server.host))) {
            program.call->instances.push_back({.host = server.host});
        }
    }
    router::StreamEnds& ends = world_.host(host).router->stream_ends(world_.now());
    if (const auto end = ends.connect(served, {.owner = caller}, program)) {
        program.end = *end;
        program.call->began = world_.now();
        if (!program.end->is_waiting()) {
            check_choice(host, program.end->use(), false);
        }
    } else {
        program.on_broken(end.error());
    }
    world_.turn(host);
}

void Servers::serve(HostId host, router::StreamEnd& end) {
    router::StreamEnds& ends = world_.host(host).router->stream_ends(world_.now());
    if (check_server(host, end.use().address) == services::ProbeOutcome::answered) {
        ends.accept(end, server_);
    } else {
        ends.on_dial_failed(end, {"ECONNREFUSED", "the server is ill"});
    }
}

void Servers::Program::on_opened() {
    ++of.connections_;
    if (call) {
        call->ended = of.world_.now();
        for (const Instance& one : call->instances) {
            call->only_instance =
                of.stage_.name(one.host) == end->use().machine ? one.host : call->only_instance;
        }
    }
    end->reset({"ECONNRESET", "the caller has hung up"}, of.world_.now());
}

void Servers::Program::on_broken(const base::Error& why) {
    if (call && call->ended == base::never) {
        call->error = why;
        call->ended = of.world_.now();
    }
}

std::size_t Servers::unfinished() const {
    return static_cast<std::size_t>(std::ranges::count_if(
        callers_, [](const Program& one) { return one.call && one.call->ended == base::never; }));
}

// Retries have a budget, so one ill server can refuse a caller. Other errors need all servers.
bool Servers::is_explained_by_illness(const Failure& call, bool has_retried) const {
    const auto was_ill = [&call](const Server& server) {
        return std::ranges::any_of(server.illnesses, [&call](const auto& one) {
            return one.first <= call.ended && call.sent <= one.second + convalescence_max;
        });
    };
    const std::vector<const Incident*> incidents = stage_.timeline.during(call.sent, call.ended);
    const auto was_away = [&](const Server& server) {  // its lease is short
        return was_ill(server) || std::ranges::any_of(incidents, [&](const Incident* one) {
                   return (one->host == server.host || one->fault == Fault::overload) &&
                          call.sent - convalescence_max <= one->end;
               });
    };
    const bool was_refused =
        has_retried || (call.error.code == "no-instance" && call.began != base::never);
    return !call.error.code.empty() && ((was_refused && std::ranges::any_of(all_, was_ill)) ||
                                        std::ranges::all_of(all_, was_away));
}

void Servers::review() {
    for (Program& program : callers_) {
        std::optional<Failure> call = std::exchange(program.call, {});
        if (!call) {
            continue;
        }
        if (call->error.code.empty() && call->ended != base::never) {
            stage_.judge.on_success(*call);
        } else if (!is_explained_by_illness(*call, program.has_retried) ||
                   !stage_.judge.grants(Exemption::server_ill)) {
            call->ended = std::min(call->ended, world_.now());
            stage_.judge.on_failure(*call);
        }
    }
}

std::set<std::string> Servers::known_at(HostId host) const {
    std::set<std::string> known;
    const auto add = [&known](const auto& entries) {
        for (const envelope::CatalogService& entry : entries) {
            if (entry.service.name == served && entry.health == envelope::Health::up) {
                known.insert(entry.address);
            }
        }
    };
    const router::Router& router = *world_.host(host).router;
    add(router.services().entries(std::string(served)));
    for (const auto& machine : router.gossip().machines()) {
        if ((machine.selected != nullptr || machine.awaited) && machine.catalog != nullptr) {
            add(machine.catalog->services);
        }
    }
    return known;
}

void Servers::check_choice(HostId host, const router::StreamUse& chosen, bool is_retry) {
    count(host, is_retry);
    const std::string& address = chosen.address;
    // A connection waits for a machine that has lost its route a moment ago.
    const router::MachineEntry* machine =
        world_.host(host).router->forwarding().table().machine(chosen.machine);
    const auto was_up = [&address](const envelope::CatalogService& entry) {
        return entry.address == address && entry.health == envelope::Health::up;
    };
    if (machine != nullptr && machine->is_expected
            ? std::ranges::none_of(machine->catalog->services, was_up)
            : !known_at(host).contains(address)) {
        fail(world_.host(host).name + " sent a caller to " + address + " at " + chosen.machine +
             ", which it knew to be ill or gone");
    }
}

void Servers::count(HostId host, bool retry) {
    constexpr std::uint64_t at_once = 10;  // retries that are always allowed
    constexpr std::uint64_t share = 5;     // then one for so many connections
    const router::ServiceEntry* known =
        world_.host(host).router->forwarding().table().service(served);
    Budget& budget = budgets_[host];
    if (budget.of.lock() != known->connecting) {
        budget = {.of = known->connecting};
    }
    ++(retry ? budget.retries : budget.connections);
    if (budget.retries > at_once + budget.connections / share + 1) {
        fail(world_.host(host).name + " made " + std::to_string(budget.retries) + " retries for " +
             std::to_string(budget.connections) + " connections");
    }
}

std::string Servers::wrong_at_rest() const {
    for (HostId host = 0; host < world_.hosts(); ++host) {
        if (world_.host(host).router == nullptr) {
            continue;
        }
        std::set<std::string> known = known_at(host);
        for (const Server& server : all_) {
            if (known.erase(server.address) != (renewing_ && !server.ill ? 1U : 0U)) {
                return world_.host(host).name + (renewing_ ? " lacks " : " still has ") +
                       server.address;
            }
        }
    }
    return {};
}

std::string Servers::wrong_shares() {
    constexpr int callers = 10'000;
    constexpr int least = callers * 79 / 100;
    constexpr int most = callers * 81 / 100;
    const HostId host = stage_.any_host(random_);
    int first = 0;
    for (int i = 0; i < callers; ++i) {
        const auto chosen =
            world_.host(host).router->choose_instance(served, "caller-" + std::to_string(i) + "@m");
        const auto server = std::find_if(all_.begin(), all_.end(), [&](const Server& one) {
            return chosen && one.address == chosen->address.text();
        });
        first += server != all_.end() && server->version == "v1" ? 1 : 0;
    }
    return first >= least && first <= most
               ? ""
               : world_.host(host).name + " gave v1 to " + std::to_string(first) + " of " +
                     std::to_string(callers) + " callers, not to 80 %";
}

}  // namespace jetway::sim
