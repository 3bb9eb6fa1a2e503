// One router whose service `db` only the machine `good` may call. The input sends it the messages of
// byte streams: over the link to `evil`, and through tunnels from both machines. It can name any
// sender in them. No stream to `db` may reach the instance, unless it came from good's tunnel.
#include <deque>

#include "envelope/call.h"
#include "envelope/hello.h"
#include "router/router.h"
#include "router/streams/message.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/targets.h"

namespace jetway::fuzz {

namespace {

constexpr std::string_view instance_address = "tcp://10.0.0.1:80";

struct Deaf final : streams::Handler {
    void on_opened() override {}
    void on_bytes(base::ByteView, const std::shared_ptr<base::Bytes>*) override {}
    void on_end() override {}
    void on_room() override {}
    void on_finished() override {}
    void on_broken(const base::Error&) override {}
};

router::Options guarded() {
    router::Options options;
    options.machine = "here";
    options.streams.most = 16;
    options.access.rules = {
        {"db", std::vector<std::string>{"good"}, std::vector<std::string>{"here"}}};
    for (const char* name : {"db", "web"}) {
        options.services.push_back(
            {name, {}, {}, 1, {*envelope::parse_instance_address(instance_address)}});
    }
    return options;
}

class Guard {
public:
    Guard() {
        const auto arrival = [](const std::string& machine) {
            return router::Arrival{.by = router::Entry::network_listener,
                                   .peer_address = machine,
                                   .encrypted = true,
                                   .certified = {machine}};
        };
        ways_ = {router_.accepted(arrival("evil"), now_),
                 router_.tunnels(now_).accepted(arrival("evil"), now_),
                 router_.tunnels(now_).accepted(arrival("good"), now_)};
        for (std::size_t way = 0; way < ways_.size(); ++way) {
            envelope::Hello hello;
            hello.protocol = {envelope::protocol_version};
            hello.role = envelope::Role::router;
            hello.release = JETWAY_VERSION;
            hello.machine_id = way == of_good ? "good" : "evil";
            hello.incarnation = 1;
            base::Bytes body;
            envelope::append_hello(body, hello);
            give(way, envelope::Kind::hello, body);
        }
        ticket_ = *router_.stream_ends(now_).issue_ticket("db", "user 1", "s3cret");
    }

    // Returns how many streams have come to a program.
    std::size_t step(Input& input) {
        const std::size_t way = input.below(ways_.size());
        static constexpr std::array<std::string_view, 3> senders = {"evil", "good", "here"};
        streams::Message message{.to = ids_.empty() ? 0 : ids_[input.below(ids_.size())],
                                 .from = 1 + input.below(32),
                                 .kind = static_cast<streams::Message::Kind>(input.below(4)),
                                 .machine = senders[input.below(senders.size())],
                                 .sequence = input.below(4),
                                 .window = input.pair(),
                                 .flags = input.byte()};
        base::Bytes body;
        streams::append_head(body, message);
        if (message.kind == streams::Message::Kind::open && input.below(8) != 0) {
            static constexpr std::array<std::string_view, 4> names = {"db", "web", "router", "DB"};
            const std::array<std::string_view, 4> addresses = {instance_address, "tunnel",
                                                               "http-rules", ticket_};
            envelope::append_stream_request(
                body, {.service = std::string(names[input.below(4)]),
                       .address = std::string(addresses[input.below(4)]),
                       .port = static_cast<std::uint16_t>(input.below(4) / 3)});
        } else {
            base::append(body, input.bytes(input.below(64)));
        }
        give(way, envelope::Kind::stream, body);
        router_.end_turn(now_);
        const router::Router::Effects effects = router_.take_effects();
        for (const router::StreamEnds::Incoming& incoming : effects.streams.incoming) {
            const router::StreamUse& use = incoming.end->use();
            ensure(
                use.service != "db" || (way == of_good && use.machine == "good" &&
                                        use.purpose == router::StreamUse::Purpose::instance),
                "only a machine that may call a protected service reaches it, through its tunnel");
            ensure(use.purpose != router::StreamUse::Purpose::proxy,
                   "no other machine reaches HAProxy");
            ids_.push_back(incoming.end->id());
            router_.stream_ends(now_).accept(*incoming.end, program_);
        }
        return effects.streams.incoming.size();
    }

private:
    static constexpr std::size_t of_good = 2;

    void give(std::size_t way, envelope::Kind kind, const base::Bytes& body) {
        base::Bytes frame;
        envelope::append_frame(
            frame, {.kind = kind, .hops = 1, .pin = kind == envelope::Kind::stream ? "here" : ""},
            body);
        router_.on_bytes(ways_[way], frame, nullptr, now_);
    }

    base::Instant now_{std::chrono::seconds(1'000)};
    Deaf program_;
    router::Router router_{guarded(), base::Random(1), now_,
                           [] { return router::ProcessFigures{}; }};
    std::array<router::TerminalId, 3> ways_{};
    std::deque<streams::StreamId> ids_;
    std::string ticket_;
};

}  // namespace

void stream_ends(base::ByteView bytes) {
    // A router that refused everything would pass the other checks.
    const base::Bytes allowed = {2, 0, 1, 1, 0, 1, 0, 0, 1, 0, 0, 0};
    Guard guard;
    Input first(allowed);
    ensure(guard.step(first) == 1, "the machine that may call the service reaches it");
    for (Input input(bytes); !input.empty();) {
        guard.step(input);
    }
}

}  // namespace jetway::fuzz
