#include "sim/workloads/flow_load.h"

#include <algorithm>

namespace jetway::sim {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr base::Duration usual_interval = milliseconds(250);
constexpr base::Duration plain_link_time = seconds(2);
constexpr base::Duration punched_link_time = seconds(10);
constexpr base::Duration direct_return_time = seconds(150);  // attempts back off during faults
constexpr base::Duration slow_link_time = seconds(15);
constexpr base::Duration slow_latency = milliseconds(250);

}  // namespace

FlowLoad::FlowLoad(Stage& stage, std::uint64_t seed) : stage_(stage), random_(seed) {
    std::map<HostId, Service*> ends;
    for (std::uint64_t left = 2 + random_.below(4); left > 0; --left) {
        Flow& flow = flows_.emplace_back();
        flow.from = stage.any_host(random_);
        flow.to = static_cast<HostId>((flow.from + 1 + random_.below(stage.plan.machines() - 1)) %
                                      stage.plan.machines());
        flow.service =
            random_.below(2) == 0 ? service_name::open_flow : service_name::protected_flow;
        flow.fast_interval = milliseconds(random_.below(2) == 0 ? 2 + random_.below(20) : 200);
        const bool has_room = stage.plan.kind == Network::Kind::joined && !stage.plan.is_wide_area;
        flow.padding_max = has_room && random_.below(3) == 0 ? 300'000 : 0;
        for (const HostId host : {flow.from, flow.to}) {
            if (!ends.contains(host)) {
                ends[host] = &stage.add_service(
                    host, {service_name::open_flow, service_name::protected_flow}, true);
            }
        }
        flow.sender = ends[flow.from];
    }
}

const router::Neighbour* FlowLoad::link_of(const Flow& flow) const {
    const router::Router* router = stage_.world.host(flow.from).router.get();
    const router::Neighbour* link =
        router != nullptr ? router->neighbours().direct_to(stage_.name(flow.to)) : nullptr;
    return link != nullptr && !link->is_opening ? link : nullptr;
}

bool FlowLoad::is_allowed(const Flow& flow) const {
    return !stage_.world.host(flow.from).is_gone && !stage_.world.host(flow.to).is_gone &&
           stage_.plan.access.promises(flow.service, stage_.name(flow.from), stage_.name(flow.to));
}

bool FlowLoad::needs_punch(const Flow& flow) const {
    const std::size_t a = stage_.plan.topology.machines[flow.from].site;
    const std::size_t b = stage_.plan.topology.machines[flow.to].site;
    return a != b && a != 0 && b != 0;
}

// The network's path between the two ends, if it allows a direct link that beats every route.
const Link* FlowLoad::path_of(const Flow& flow) const {
    const Topology& topology = stage_.world.topology();
    const auto is_willing = [&](HostId end) {
        return stage_.world.host(end).options.direct_links &&
               !(needs_punch(flow) && topology.machines[end].nat == Nat::random_ports);
    };
    if (!is_allowed(flow) || !is_willing(flow.from) || !is_willing(flow.to) ||
        stage_.plan.is_wide_area) {
        return nullptr;
    }
    const Link& path = topology.links[topology.link_between(flow.from, flow.to)];
    return path.latency < slow_latency ? &path : nullptr;
}

std::string FlowLoad::why_relayed(bool with_punches) const {
    for (const Flow& flow : flows_) {
        if (path_of(flow) == nullptr || (needs_punch(flow) && !with_punches)) {
            continue;
        }
        const router::DirectPaths::Path path =
            stage_.world.host(flow.from).router->direct_paths().path_to(stage_.name(flow.to));
        // A link that has flapped is avoided for longer than a run lasts, and so is its path.
        const bool is_avoided = path.why.find(" flaps, ") != std::string::npos;
        if (path.state != "direct" && path.state != "neighbour" && !is_avoided) {
            return stage_.name(flow.from) + " has no direct link to " + stage_.name(flow.to) +
                   ": " + std::string(path.state) + ", " + path.why;
        }
    }
    return {};
}

// A flow is fast only around the moments at which its path changes. That keeps a run short.
void FlowLoad::send(Flow& flow) {
    World& world = stage_.world;
    flow.is_sending = world.now() < until_;
    if (!flow.is_sending) {
        return;
    }
    const router::Neighbour* link = link_of(flow);
    flow.direct_at = link != nullptr ? world.now() : flow.direct_at;
    const bool is_settled = link != nullptr && world.now() - link->since > milliseconds(200);
    const bool is_fast = world.now() < (is_settled ? change_until_ : fast_until_);
    const bool is_large = is_fast && flow.padding_max > 0 && random_.below(30) == 0;
    if (world.runs(flow.from)) {
        if (const std::uint64_t number =
                flow.sender->send_to(world, flow.service + "@" + stage_.name(flow.to),
                                     is_large ? random_.below(flow.padding_max) : 0)) {
            sent_.push_back({number, &flow, flow.direct_at});
        }
    }
    world.at(world.now() + (is_fast ? flow.fast_interval : usual_interval),
             [this, &flow] { send(flow); });
}

void FlowLoad::send_until(base::Instant until) {
    until_ = std::max(until_, until);
    for (Flow& flow : flows_) {
        if (!flow.is_sending) {
            send(flow);
        }
    }
}

void FlowLoad::await_direct_links(base::Instant deadline, bool with_punches) {
    const base::Instant now = stage_.world.now();
    const std::string why = why_relayed(with_punches);
    if (why.empty() || now >= deadline) {
        return stage_.judge.fail(why);
    }
    send_until(now + seconds(1));
    stage_.world.at(now + milliseconds(500),
                    [=, this] { await_direct_links(deadline, with_punches); });
}

void FlowLoad::begin(const Period& period) {
    const base::Instant now = stage_.world.now();
    const bool is_first = !std::exchange(has_begun_, true);
    fast_until_ = now + seconds(is_first ? 3 : 1);
    send_until(period.until);
    const auto has_failed_attempt = [this](const Flow& flow) {
        const auto is_stuck = [this](HostId from, HostId to) {
            const router::DirectPaths::Path path =
                stage_.world.host(from).router->direct_paths().path_to(stage_.name(to));
            return path.state == "trying" || path.retry_in > base::Duration{};
        };
        return path_of(flow) != nullptr &&
               (is_stuck(flow.from, flow.to) || is_stuck(flow.to, flow.from));
    };
    if (period.is_calm && is_first &&
        !(std::ranges::any_of(flows_, has_failed_attempt) &&
          stage_.judge.grants(Exemption::mesh_starts))) {
        await_direct_links(now + plain_link_time, false);
        await_direct_links(now + punched_link_time, true);
    } else if (period.is_calm) {
        await_direct_links(now + direct_return_time, true);
    }
}

HostId FlowLoad::expect_change() {
    change_until_ = stage_.world.now() + milliseconds(800);
    fast_until_ = stage_.world.now() + seconds(3);
    send_until(fast_until_);
    const Flow& flow = flows_[random_.below(flows_.size())];
    return random_.below(2) == 0 ? flow.from : flow.to;
}

void FlowLoad::slow_down_a_link() {
    World& world = stage_.world;
    const auto flow = std::ranges::find_if(flows_, [this](const Flow& one) {
        return needs_punch(one) && path_of(one) != nullptr && link_of(one) != nullptr;
    });
    if (flow == flows_.end()) {
        return;
    }
    const std::size_t path = world.topology().link_between(flow->from, flow->to);
    const base::Instant since = world.now();
    world.story("the path between " + stage_.name(flow->from) + " and " + stage_.name(flow->to) +
                " gets slow");
    world.degrade(path, slow_latency, 0);
    stage_.timeline.add({.fault = Fault::slow_path, .links = {path}}, since).end =
        since + slow_link_time;
    await_end_of_slow_link(*flow, since, since);
}

// While a relay restarts, a slow link may be the only path. The time then counts from its return.
void FlowLoad::await_end_of_slow_link(const Flow& flow, base::Instant since, base::Instant from) {
    send_until(from + slow_link_time + usual_interval);
    stage_.world.at(from + slow_link_time, [this, since, from, &flow] {
        if (link_of(flow) == nullptr) {
            return;
        }
        for (const Incident* one : stage_.timeline.during(from, stage_.world.now())) {
            if (one->effect == Effect::handover && one->end > from) {
                return await_end_of_slow_link(flow, since, std::min(one->end, stage_.world.now()));
            }
        }
        stage_.judge.fail_unless_disturbed(since,
                                           stage_.name(flow.from) + " keeps a slow direct link");
    });
}

bool FlowLoad::is_busy() const {
    return stage_.world.now() < until_;
}

std::size_t FlowLoad::unfinished() const {
    return static_cast<std::size_t>(std::ranges::count_if(sent_, [this](const Sent& one) {
        const Ledger::Entry& entry = stage_.ledger.entries().at(one.number);
        return entry.answered + entry.refused + entry.answers_refused == 0;
    }));
}

void FlowLoad::review() {
    // A connection that has failed earlier may be noticed only when it is used again.
    const bool may_be_rerouted =
        stage_.plan.kind != Network::Kind::joined || stage_.plan.is_wide_area ||
        stage_.plan.begins_at_start ||
        std::ranges::any_of(stage_.timeline.incidents(), [](const Incident& one) {
            return one.fault != Fault::direct_off && one.fault != Fault::slow_path;
        });
    for (const Sent& one : std::exchange(sent_, {})) {
        Failure failure{.what = {}, .had_direct_link_at = one.direct_at};
        if (is_allowed(*one.flow)) {
            failure.instances = {{.host = one.flow->to}};
        }
        stage_.review_envelope(Work::flows, one.number, true, std::move(failure));
        const Ledger::Entry& entry = stage_.ledger.entries().at(one.number);
        if (entry.answered != entry.unmarked_answers) {
            stage_.judge.fail_unless(
                may_be_rerouted ? std::optional(Exemption::path_changed) : std::nullopt,
                "envelope " + std::to_string(one.number) + " to " + entry.destination +
                    " has an answer that is marked as a possible duplicate");
        }
    }
}

// A router can make a new link without traffic, to measure an instance. So only old links count.
void FlowLoad::finish() {
    const base::Instant quiet_since = stage_.world.now();
    const auto keeper = [&]() -> std::string {
        for (HostId host = 0; host < stage_.plan.machines(); ++host) {
            const router::Router* router = stage_.world.host(host).router.get();
            for (HostId peer = 0; router != nullptr && peer < stage_.plan.machines(); ++peer) {
                const router::Neighbour* link = router->neighbours().direct_to(stage_.name(peer));
                // A hairpin waits long for a receiver that is gone, and its notes use the link.
                if (link != nullptr && link->since <= quiet_since &&
                    !(has_jobs(*router) && stage_.plan.has(Fault::gone))) {
                    return stage_.name(host) + " keeps an idle direct link to " + stage_.name(peer);
                }
            }
        }
        return {};
    };
    for (int i = 0; i < 2 && !keeper().empty(); ++i) {
        stage_.pass(router::DirectLinks::idle_timeout + seconds(5));
    }
    stage_.judge.fail(keeper());
}

std::size_t FlowLoad::direct_flows() const {
    return static_cast<std::size_t>(
        std::ranges::count_if(flows_, [](const Flow& flow) { return flow.direct_at.has_value(); }));
}

}  // namespace jetway::sim
