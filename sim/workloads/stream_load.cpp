#include "sim/workloads/stream_load.h"

#include <algorithm>
#include <charconv>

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

StreamLoad::StreamLoad(Stage& stage, std::uint64_t seed)
    : stage_(stage), world_(stage.world), random_(seed), hosts_(world_.hosts()) {
    programs_.allow_resets(true);
    programs_.expect_no_breaks();
    for (const std::string& name : {service_name::open_stream, service_name::protected_stream,
                                    service_name::plain, service_name::pool}) {
        world_.serve(name,
                     [this](HostId host, const auto& incoming) { serve(host, incoming.end); });
    }
}

// The programs of a router end with it.
StreamPrograms::Place StreamLoad::place_of(HostId host) {
    const auto place = [host](std::uint32_t life) { return (std::uint64_t{life} << 32U) | host; };
    const std::uint32_t life = world_.host(host).router ? world_.host(host).life : 0;
    if (const std::uint32_t before = std::exchange(hosts_[host].life, life); before != life) {
        programs_.kill(place(before));
    }
    return place(life);
}

void StreamLoad::begin(const Period& period) {
    programs_.keep_some_quiet(period.goes_quiet);
    if (!stage_.plan.has(Work::byte_streams)) {
        return;
    }
    until_ = period.until;
    for (HostId host = 0; host < stage_.plan.machines(); ++host) {
        const HostId to = stage_.any_host(random_);
        for (std::uint64_t i = random_.below(4); i > 0 && world_.runs(host); --i) {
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
    if (world_.runs(host) && now < until_ && host < stage_.plan.machines() &&
        random_.below(40) == 0) {
        connect(host, stage_.any_host(random_));
    }
    const bool is_quiet = programs_.are_quiet(place);
    if (programs_.act(place)) {
        act_at(host, now + milliseconds(1 + random_.below(is_quiet ? 2'000 : 50)));
    } else if (now < until_) {
        act_at(host, now + milliseconds(1 + random_.below(2'000)));
    }
    if (world_.runs(host)) {
        world_.turn(host);
    }
    for (std::size_t number = reviewed_; number < pairs_.size(); ++number) {
        if (pairs_[number].ended == base::never && programs_.is_over(number)) {
            stage_.stream_ended_at = pairs_[number].ended = now;
        }
    }
}

StreamProgram& StreamLoad::open(Pair pair) {
    const Access& access = stage_.plan.access;
    const bool is_call = pair.work == Work::streamed_calls;
    const std::string& caller = stage_.name(is_call ? pair.to : pair.from);
    const std::string& provider = stage_.name(is_call ? pair.from : pair.to);
    pair.sent = world_.now();
    pairs_.push_back(pair);
    return programs_.open(place_of(pair.from), access.is_secret(pair.service, caller),
                          access.promises(pair.service, caller, provider));
}

void StreamLoad::join(HostId host, StreamProgram& program, const router::StreamEnds::Opened& end) {
    if (end) {
        program.join(std::make_unique<EndSocket>(world_, host, *end));
    } else {
        program.refuse(end.error());
    }
    act_at(host, world_.now());
}

// The owner of a stream is the number of its pair.
void StreamLoad::connect(HostId host, HostId to) {
    const std::string& provider = stage_.name(to);
    const std::string& name =
        random_.below(3) != 0 ? service_name::protected_stream : service_name::open_stream;
    const std::string owner = std::to_string(pairs_.size());
    stage_.note_call(name, host);
    StreamProgram& program = open({Work::byte_streams, name, host, to});
    router::StreamEnds& ends = world_.host(host).router->stream_ends(world_.now());
    // Without a choice, nothing that the router knows keeps it from a rogue's instance.
    join(host, program,
         random_.below(4) == 0
             ? ends.open_to_instance(provider, {name, std::string(World::server_address), owner},
                                     program)
             : ends.connect(name + "@" + provider, {.owner = owner}, program));
}

void StreamLoad::answer_call(HostId host, const std::string& ticket, const std::string& name,
                             const Failure& call) {
    if (world_.host(host).router && calls_.emplace(ticket, pairs_.size()).second) {
        StreamProgram& program = open({Work::streamed_calls, name, host, call.caller});
        pairs_.back().sent = call.sent;  // its ticket is as old as the call
        join(host, program,
             world_.host(host)
                 .router->stream_ends(world_.now())
                 .connect(ticket, {.owner = "handler"}, program));
    }
}

void StreamLoad::serve(HostId host, const std::shared_ptr<router::StreamEnd>& end) {
    const router::StreamUse& use = end->use();
    std::size_t number = pairs_.size();
    if (const auto call = calls_.find(use.address); call != calls_.end()) {
        number = call->second;
    } else {
        std::from_chars(use.owner.data(), use.owner.data() + use.owner.size(), number);
    }
    if (number >= pairs_.size()) {
        stage_.judge.fail_safety_unless_corrupted("a byte stream has come that nobody has opened");
        return end->reset({"ECONNRESET", "nobody expects it"}, world_.now());
    }
    Pair& pair = pairs_[number];
    pair.began = std::min(pair.began, world_.now());
    if (pair.work == Work::byte_streams) {
        stage_.note_served(use.service, pair.from, host);
    }
    hosts_.resize(world_.hosts());
    programs_.on_open(place_of(host), number, std::make_unique<EndSocket>(world_, host, end));
    act_at(host, world_.now());
}

bool StreamLoad::are_over() const {
    for (HostId host = 0; host < world_.hosts() && programs_.are_over(); ++host) {
        const router::Router* router = world_.host(host).router.get();
        const auto is_of_program = [router](const streams::Streams::View& stream) {
            const router::StreamUse* use = router->stream_ends().use_of(stream.id);
            return use == nullptr ? !is_feed(stream)
                                  : use->purpose != router::StreamUse::Purpose::router;
        };
        if (router != nullptr && std::ranges::any_of(router->stream_ends().list(), is_of_program)) {
            return false;
        }
    }
    return programs_.are_over();
}

void StreamLoad::review() {
    constexpr base::Duration end_timeout = std::chrono::seconds(300);
    const base::Instant since = world_.now();
    base::Instant deadline = since + end_timeout;
    while (!are_over() && world_.now() < deadline) {
        deadline = stage_.has_backlog(since) ? world_.now() + end_timeout : deadline;
        stage_.pass(std::chrono::milliseconds(500));
    }
    if (!are_over()) {
        stage_.judge.fail_unless_corrupted(
            "a byte stream has not ended 300 s after the mesh has settled");
    }
    for (; reviewed_ < pairs_.size(); ++reviewed_) {
        const Pair& pair = pairs_[reviewed_];
        const std::string what =
            std::string(pair.work == Work::byte_streams ? "byte stream " : "the stream of call ") +
            std::to_string(reviewed_) + " to " + stage_.name(pair.to);
        const base::Instant ended = std::min(pair.ended, world_.now());
        stage_.timeline.note_use(pair.work, pair.sent, ended);
        if (const std::string wrong = programs_.wrong_with_bytes(reviewed_); !wrong.empty()) {
            stage_.judge.fail_safety_unless_corrupted(std::string(what).append(": ").append(wrong));
        }
        const std::optional<base::Error> why = programs_.unexplained_break(reviewed_);
        const Failure call{.what = what,
                           .error = why.value_or(base::Error{}),
                           .client = Failure::Client::stream,
                           .sent = pair.sent,
                           .ended = ended,
                           .caller = pair.from,
                           .receiver = pair.to,
                           .instances = {{.host = pair.to}},
                           .began = pair.began};
        why ? stage_.judge.on_failure(call) : stage_.judge.on_success(call);
    }
}

}  // namespace jetway::sim
