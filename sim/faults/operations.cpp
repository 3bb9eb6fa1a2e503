#include "sim/faults/operations.h"

#include <algorithm>

namespace jetway::sim {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr base::Duration shutdown_grace = seconds(4);
constexpr base::Duration restart_time_max = seconds(5);
constexpr base::Duration successor_time_max = seconds(3);
constexpr base::Duration time_between_steps = seconds(2);
constexpr base::Duration operation_timeout = seconds(200);  // after the last job, for streams

}  // namespace

void Operations::await(const std::function<bool()>& is_done, const std::string& what,
                       base::Instant since, base::Instant deadline, const Step& then) {
    const base::Instant now = stage_.world.now();
    if (calls_ != nullptr && calls_->has_jobs()) {
        deadline = now + operation_timeout;
    }
    if (is_done()) {
        then();
    } else if (now >= deadline && stage_.plan.has_low_hop_limit()) {
        stage_.judge.fail_unless(Exemption::hop_limit, what + " doesn't end");
        then();
    } else if (now >= deadline) {
        stage_.judge.fail_unless_disturbed(since, what + " doesn't end");
        then();
    } else {
        stage_.world.at(now + milliseconds(now < since + seconds(5) ? 10 : 250),
                        [=, this] { await(is_done, what, since, deadline, then); });
    }
}

void Operations::end_soon(Incident* incident) {
    stage_.world.at(stage_.world.now() + time_between_steps, [this, incident] {
        if (incident != nullptr) {
            incident->end = stage_.world.now();
        }
        is_busy_ = false;
    });
}

void Operations::restart_router(HostId id, const Step& then) {
    World& world = stage_.world;
    const Host& host = world.host(id);
    if (!world.runs(id) || host.router->is_stopping()) {
        return then();
    }
    const base::Instant now = world.now();
    // The other routers take the stop of an ephemeral member for its end.
    const Effect effect = host.certificate.claims.is_ephemeral ? Effect::kill : Effect::handover;
    Incident& incident =
        stage_.timeline.add({.fault = Fault::upgrade, .effect = effect, .host = id}, now);
    world.shut_down(id, shutdown_grace);
    const auto has_ended = [&host, life = host.life] { return !host.router || host.life != life; };
    await(has_ended, "the shutdown of " + host.name, now, now + operation_timeout,
          [this, id, then, &incident] {
              const base::Instant latest = stage_.world.now() + restart_time_max - milliseconds(10);
              stage_.world.at(random_.below(4) == 0 ? latest : stage_.any_time(random_, latest),
                              [this, id, then, &incident] {
                                  if (!stage_.world.host(id).is_off) {
                                      stage_.start(id);
                                  }
                                  incident.end = stage_.world.now();
                                  stage_.world.at(incident.end + time_between_steps, then);
                              });
          });
}

void Operations::perhaps_restart_router(HostId host, const Step& then) {
    stage_.plan.has(Fault::upgrade) && random_.below(2) == 0 ? restart_router(host, then) : then();
}

void Operations::upgrade() {
    if (!std::exchange(is_busy_, true)) {
        restart_router(stage_.any_host(random_), [this] { is_busy_ = false; });
    }
}

namespace {

// Returns true if a router reaches a neighbour through `host`, because their own link is suspect.
bool is_detour(const World& world, HostId host) {
    bool is_used = false;
    for (HostId id = 0; id < world.hosts(); ++id) {
        if (const router::Router* router = world.host(id).router.get()) {
            router->neighbours().for_each([&](const router::Neighbour& link) {
                const gossip::LearnedRoute* route = router->gossip().selected(link.machine);
                is_used = is_used || (link.is_suspect && route != nullptr && route->hops > 1 &&
                                      world.neighbour(id, route->link) == host);
            });
        }
    }
    return is_used;
}

}  // namespace

// A drained machine relays nothing, so it cuts off the machines that depend on it.
bool Operations::carries_others(HostId host) const {
    const Topology& topology = stage_.plan.topology;
    if (!topology.seeds.empty()) {
        return (topology.machines[host].site == 0 && topology.machines[host].relays) ||
               is_detour(stage_.world, host);
    }
    return std::ranges::count_if(topology.links, [host](const Link& link) {
               return link.a == host || link.b == host;
           }) > 1;
}

void Operations::drain() {
    HostId id = stage_.any_host(random_);
    id = carries_others(id) ? stage_.any_host(random_) : id;
    World& world = stage_.world;
    if (!world.runs(id) || std::exchange(is_busy_, true)) {
        return;
    }
    const base::Instant now = world.now();
    Incident& incident =
        stage_.timeline.add({.fault = Fault::drain,
                             .effect = carries_others(id) ? Effect::outage : Effect::instance_left,
                             .host = id},
                            now);
    const auto ask = [&world, id](const char* name) {
        world.ask(id, {.name = name, .texts = {}, .flags = {{"all", true}}, .numbers = {}});
    };
    const Host& host = world.host(id);
    const auto is_undrained = [&host] {
        return host.router && host.router->services().drains().all() == nullptr;
    };
    const Step undrain = [=, this, &incident, &host] {
        // A router that stops no longer stores its decisions, so the operator asks its successor.
        const auto asks = [=, &host] {
            if (!host.router || host.router->is_stopping()) {
                return false;
            }
            ask("undrain");
            return is_undrained();
        };
        await(asks, "the undrain of " + stage_.name(id), now,
              stage_.world.now() + operation_timeout, [this, &incident] { end_soon(&incident); });
    };
    ask("drain");
    const auto is_over = [=, &host] {
        return is_undrained() || (host.router && host.router->drained_all());
    };
    await(is_over, "the drain of " + host.name, now, now + operation_timeout, [=, this, &host] {
        if (host.router && host.router->drained_all() && calls_ != nullptr &&
            calls_->has_jobs(id)) {
            stage_.judge.fail_unless_disturbed(now,
                                               host.name + " is drained while a job runs there");
        }
        perhaps_restart_router(id, undrain);
    });
}

void Operations::stop_worker() {
    CallLoad::Role& worker = calls_->any_worker();
    if (std::exchange(is_busy_, true)) {
        return;
    }
    const base::Instant now = stage_.world.now();
    Incident& incident = stage_.timeline.add({.fault = Fault::worker_stop,
                                              .effect = Effect::instance_left,
                                              .host = worker.host,
                                              .worker = worker.number},
                                             now);
    stage_.world.story("a worker of " + worker.service + " at " + stage_.name(worker.host) +
                       " gets SIGTERM");
    Program& program = *worker.program;
    program.terminate();
    const Step start_successor = [this, &worker, &program, &incident] {
        if (worker.program == &program) {  // a power loss may have replaced it
            program.kill();
            calls_->start(worker);
        }
        end_soon(&incident);
    };
    perhaps_restart_router(worker.host, [=, this, &program] {
        await([&program] { return program.has_ended(); }, "a worker that got SIGTERM", now,
              stage_.world.now() + operation_timeout,
              [=, this] {
                  stage_.world.at(stage_.any_time(random_, stage_.world.now() + successor_time_max),
                                  start_successor);
              });
    });
}

}  // namespace jetway::sim
