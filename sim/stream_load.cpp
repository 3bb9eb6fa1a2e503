#include "sim/stream_load.h"

#include <algorithm>

namespace jetway::sim {

namespace {

class EndSocket final : public StreamProgram::Socket {
public:
    EndSocket(World& world, HostId host, std::shared_ptr<router::StreamEnd> end)
        : world_(world), host_(host), end_(std::move(end)) {}

    void accept(streams::Handler& program) override {
        if (!world_.host(host_).router->stream_ends(world_.now()).accept(*end_, program)) {
            program.on_broken({"ECONNRESET", "its caller had given up"});
        }
    }
    void send(base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner) override {
        end_->send(bytes, owner, world_.now());
    }
    std::size_t room() const override { return end_->room(); }
    void passed_on(std::size_t bytes) override { end_->passed_on(bytes); }
    void end() override { end_->end(world_.now()); }
    void reset(const base::Error& why, bool after_sent) override {
        after_sent ? end_->reset_after_sent(why, world_.now()) : end_->reset(why, world_.now());
    }

private:
    World& world_;
    HostId host_;
    std::shared_ptr<router::StreamEnd> end_;
};

}  // namespace

StreamLoad::StreamLoad(World& world, const Access& access, std::uint64_t seed)
    : random(seed), world_(world), access_(access), hosts_(world.hosts()) {
    for (const std::string_view service : {open_service, Access::of_streams}) {
        world.serve(service,
                    [this](HostId host, const auto& incoming) { serve(host, incoming.end); });
    }
}

// The programs of a router end with it.
StreamPrograms::Place StreamLoad::place_of(HostId host) {
    const auto place = [host](std::uint32_t life) { return (std::uint64_t{life} << 32U) | host; };
    const std::uint32_t life = world_.host(host).router ? world_.host(host).life : 0;
    if (const std::uint32_t before = std::exchange(hosts_[host].life, life); before != life) {
        programs.kill(place(before));
    }
    return place(life);
}

void StreamLoad::connect_until(base::Instant until, bool at_once) {
    until_ = until;
    const std::size_t machines = world_.hosts();
    hosts_.resize(machines);
    for (HostId host = 0; host < machines; ++host) {
        const auto to = static_cast<HostId>(random.below(machines));
        for (std::uint64_t i = random.below(4); i > 0 && at_once && world_.runs(host); --i) {
            connect(host, to);
        }
        act_at(host, world_.now());
    }
}

void StreamLoad::act_at(HostId host, base::Instant when) {
    if (when < hosts_[host].acts_at) {
        hosts_[host].acts_at = when;
        world_.at(when, [this, host, when] {
            if (hosts_[host].acts_at == when) {
                hosts_[host].acts_at = base::never;
                act(host);
            }
        });
    }
}

void StreamLoad::act(HostId host) {
    using std::chrono::milliseconds;
    const base::Instant now = world_.now();
    const StreamPrograms::Place place = place_of(host);
    if (world_.host(host).router && !world_.runs(host)) {
        return act_at(host, world_.host(host).paused_until);
    }
    if (world_.runs(host) && now < until_ && random.below(40) == 0) {
        connect(host, static_cast<HostId>(random.below(world_.hosts())));
    }
    const bool is_quiet = programs.are_quiet(place);
    if (programs.act(place)) {
        act_at(host, now + milliseconds(1 + random.below(is_quiet ? 2'000 : 50)));
    } else if (now < until_) {
        act_at(host, now + milliseconds(1 + random.below(2'000)));
    }
    if (world_.runs(host)) {
        world_.turn(host);
    }
}

// The owner of a stream is the number of its pair.
void StreamLoad::connect(HostId host, HostId to) {
    const std::string& caller = world_.host(host).name;
    const std::string& provider = world_.host(to).name;
    const std::string service(access_.is_on() && random.below(3) != 0 ? Access::of_streams
                                                                      : open_service);
    const std::string owner = std::to_string(callers_.size());
    callers_.push_back(host);
    forbidden_ += access_.forbids(service, caller, provider) ? 1U : 0U;
    StreamProgram& program = programs.open(place_of(host), access_.is_secret(service, caller),
                                           access_.promises(service, caller, provider));
    router::StreamEnds& ends = world_.host(host).router->stream_ends(world_.now());
    // Without a choice, nothing that the router knows keeps it from a rogue's instance.
    const router::StreamEnds::Opened end =
        random.below(4) == 0
            ? ends.open_to_instance(provider, {service, std::string(World::server_address), owner},
                                    program)
            : ends.connect(service + "@" + provider, {.owner = owner}, program);
    if (end) {
        program.join(std::make_unique<EndSocket>(world_, host, *end));
    } else {
        program.refuse(end.error());
    }
}

void StreamLoad::serve(HostId host, const std::shared_ptr<router::StreamEnd>& end) {
    const router::StreamUse& use = end->use();
    const std::uint64_t number = std::stoull(use.owner);
    const std::string& caller = world_.host(callers_.at(number)).name;
    if (breach_.empty()) {
        breach_ = access_.wrong_with_served(use.service, caller, world_.host(host).name);
    }
    protected_served_ += access_.is_secret(use.service, caller) ? 1U : 0U;
    hosts_.resize(world_.hosts());
    programs.on_open(place_of(host), number, std::make_unique<EndSocket>(world_, host, end));
    act_at(host, world_.now());
}

bool StreamLoad::are_over() const {
    for (HostId host = 0; host < world_.hosts() && programs.are_over(); ++host) {
        const router::Router* router = world_.host(host).router.get();
        const auto is_of_program = [router](const streams::Streams::View& stream) {
            const router::StreamUse* use = router->stream_ends().use_of(stream.id);
            return use == nullptr || use->purpose != router::StreamUse::Purpose::router;
        };
        if (router != nullptr && std::ranges::any_of(router->stream_ends().list(), is_of_program)) {
            return false;
        }
    }
    return programs.are_over();
}

}  // namespace jetway::sim
