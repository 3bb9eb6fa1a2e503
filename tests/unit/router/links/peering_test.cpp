// Two Peerings that the test connects without routers.
#include "router/links/peering.h"

#include <doctest/doctest.h>

namespace jetway::router::testing {

namespace {

using std::chrono::milliseconds;

// One end: a Peering with its connections. It records what Peering reports.
class PeeringEnd final : public Peering::Listener, public terminal::Receiver {
public:
    PeeringEnd(const std::string& machine, const std::string& neighbour) {
        options.machine = machine;
        options.links = {{.name = "to-" + neighbour, .peer = neighbour}};
        peering = std::make_unique<Peering>(
            Peering::Shared{options, connections, limits, traffic, reports}, base::Random(7),
            *this);
    }

    void close(Connection& connection, std::string_view code, std::string_view message) override {
        peering->acknowledge(connection, now);
        connection.terminal.close(code, message);
        end(connection);
    }
    void end(Connection& connection) {
        if (connections.end(connection)) {
            limits.on_ended(connection);
            peering->on_ended(connection, now);
        }
    }
    void on_link_up(const Neighbour& neighbour, std::uint16_t) override {
        events.push_back("up " + neighbour.machine);
    }
    void on_link_resumed(const Neighbour& neighbour) override {
        events.push_back("resumed " + neighbour.machine);
    }
    void on_link_down(Neighbour neighbour, const std::string& code, bool) override {
        events.push_back("down " + neighbour.machine + " " + code);
        neighbour.session.give_back([this](const envelope::Frame&) { ++owed; });
    }
    void on_hello(TerminalId from, envelope::Hello hello) override {
        peering->on_hello(*connections.find(from), hello, now);
    }
    void on_frame(TerminalId from, const envelope::Frame& frame) override {
        Connection& connection = *connections.find(from);
        if (frame.kind == envelope::Kind::envelope) {
            peering->on_envelope(connection, envelope::header_size + frame.body.size(), now);
            ++received;
        } else if (frame.kind == envelope::Kind::ack) {
            peering->on_ack(connection, frame.body, now);
        }
    }
    void on_goodbye(TerminalId, const envelope::Goodbye&) override {}

    // Sends an envelope to the neighbour.
    void send() {
        Neighbour* neighbour = nullptr;
        peering->neighbours().for_each([&](Neighbour& one) { neighbour = &one; });
        REQUIRE(neighbour != nullptr);
        const base::Bytes body(20, 0xc0);
        const envelope::Header header{
            .kind = envelope::Kind::envelope, .flags = 0, .hops = 1, .pin = {}};
        connections.find(neighbour->terminal)
            ->terminal.send(header, body, nullptr, now, &neighbour->session);
    }

    Options options;
    ConnectionTable connections;
    Traffic traffic;
    std::vector<base::Report> reports;
    ConnectionLimits limits{options, connections, reports,
                            [this](Connection& connection, const std::string& why) {
                                close(connection, "overloaded", why);
                            }};
    std::unique_ptr<Peering> peering;
    std::vector<std::string> events;
    std::size_t received = 0;
    std::size_t owed = 0;
    base::Instant now{std::chrono::seconds(1000)};
};

struct LinkedPair {
    using Events = std::vector<std::string>;

    PeeringEnd a{"a", "b"};
    PeeringEnd b{"b", "a"};
    TerminalId at_a = 0;
    TerminalId at_b = 0;

    // a dials b.
    void connect() {
        dial();
        exchange();
    }
    void dial() {
        at_a = a.peering->on_dialled(0, {.by = Entry::dialled, .peer_address = "b"}, a.now);
        REQUIRE(at_a != 0);
        at_b = b.connections
                   .open(b.options.terminal, "new", terminal::Type::network,
                         {.by = Entry::network_listener, .peer_address = "a"}, b.now)
                   ->terminal.id();
    }

    // Delivers until both queues are empty.
    void exchange() {
        while (carry(a, at_a, b, at_b) || carry(b, at_b, a, at_a)) {
        }
    }
    static bool carry(PeeringEnd& from, TerminalId by, PeeringEnd& to, TerminalId at) {
        Connection* sender = from.connections.find(by);
        Connection* receiver = to.connections.find(at);
        if (sender == nullptr || receiver == nullptr || !sender->terminal.output().has_waiting()) {
            return false;
        }
        const std::size_t size = sender->terminal.output().waiting();
        for (const base::Chunk& chunk : sender->terminal.output().take()) {
            if (receiver->terminal.state() != terminal::State::closing) {
                receiver->terminal.on_bytes(chunk.view(), nullptr, to.now, to);
            }
        }
        sender->terminal.output().written(size);
        if (receiver->terminal.state() == terminal::State::closing) {
            to.end(*receiver);
        }
        return true;
    }

    // Breaks the connection. Queued frames are lost.
    void interrupt() {
        for (const auto& [end, id] : {std::pair{&a, at_a}, std::pair{&b, at_b}}) {
            Connection& connection = *end->connections.find(id);
            connection.terminal.close("", "it broke");
            end->end(connection);
            end->connections.erase(id);
        }
    }

    void wait(base::Duration time) {
        for (PeeringEnd* end : {&a, &b}) {
            end->now += time;
            end->peering->settle_contests(end->now);
            end->peering->end_suspended(end->now);
            end->peering->send_acks(end->now);
        }
        exchange();
    }
};

}  // namespace

TEST_SUITE("router.peering") {
    TEST_CASE("a dial that another machine answers fails with that machine as its cause") {
        LinkedPair t;
        t.b.options.machine = "c";
        t.connect();
        const DialSchedule::Failure* failure = t.a.peering->dials().failure(0);
        REQUIRE(failure != nullptr);
        CHECK(failure->why.cause.code == "wrong-machine");
        CHECK(failure->why.cause.machine == "c");
    }

    TEST_CASE("a loaded direct link counts its loss despite jitter, but not behind a queue") {
        const auto is_lossy = [](LinkKind kind, milliseconds round_trip) {
            LinkedPair t;
            t.connect();
            base::TcpStatistics tcp{.round_trip = round_trip, .round_trip_min = milliseconds(20)};
            t.a.peering->set_tcp_sampler([&tcp](TerminalId) { return tcp; });
            Neighbour& link = *t.a.peering->neighbours().to("b");
            Connection& connection = *t.a.connections.find(t.at_a);
            connection.kind = kind;
            for (int second = 0; second < 5; ++second) {
                tcp.segments += 100;
                tcp.retransmitted += 8;
                connection.terminal.counters().bytes_out += 100'000;
                connection.terminal.probe(t.a.now);
                t.wait(std::chrono::seconds(1));
                t.a.peering->measure(link, connection, t.a.now);
            }
            return link.quality.loss_penalty() > 0;
        };
        CHECK(is_lossy(LinkKind::direct, milliseconds(28)));
        CHECK_FALSE(is_lossy(LinkKind::direct, milliseconds(60)));
        CHECK_FALSE(is_lossy(LinkKind::ordinary, milliseconds(28)));
    }

    TEST_CASE("a configured link is dialled, and both ends learn that it is up") {
        LinkedPair t;
        CHECK(t.a.peering->take_dials(t.a.now) == std::vector<std::size_t>{0});
        t.connect();
        CHECK(t.a.events == LinkedPair::Events{"up b"});
        CHECK(t.b.events == LinkedPair::Events{"up a"});
        const TerminalId link = t.at_a;
        CHECK(t.a.peering->take_dials(t.a.now) == std::vector<std::size_t>{0});
        t.connect();  // for byte streams
        CHECK(t.a.peering->neighbours().to("b")->terminal == link);
        CHECK(t.a.peering->neighbours().to("b")->stream_terminal == t.at_a);
        CHECK(t.a.events.size() == 1);
        CHECK(t.a.peering->take_dials(t.a.now).empty());
        CHECK(t.a.peering->on_dialled(0, {.by = Entry::dialled, .peer_address = "b"}, t.a.now) ==
              0);
    }

    TEST_CASE("of two overlapping dials by one router, both ends keep the newer") {
        LinkedPair t;
        t.dial();
        const TerminalId older_at_a = t.at_a;
        const TerminalId older_at_b = t.at_b;
        LinkedPair::carry(t.a, older_at_a, t.b, older_at_b);
        t.dial();
        LinkedPair::carry(t.b, older_at_b, t.a, older_at_a);
        t.exchange();
        LinkedPair::carry(t.a, older_at_a, t.b, older_at_b);
        LinkedPair::carry(t.b, older_at_b, t.a, older_at_a);
        REQUIRE(t.a.events == LinkedPair::Events{"up b"});
        t.a.send();
        t.exchange();
        CHECK(t.b.received == 1);
    }

    TEST_CASE("what was received is acknowledged, and then no longer kept") {
        LinkedPair t;
        t.connect();
        t.a.send();
        t.exchange();
        CHECK(t.b.received == 1);
        CHECK(t.a.peering->neighbours().to("b")->session.kept_bytes() > 0);
        CHECK(t.b.peering->next_deadline() <= t.b.now + terminal::LinkSession::ack_delay);
        t.wait(terminal::LinkSession::ack_delay);
        CHECK(t.a.peering->neighbours().to("b")->session.kept_bytes() == 0);
    }

    TEST_CASE("a link whose connection breaks is resumed, and the lost frame is sent again") {
        LinkedPair t;
        t.connect();
        t.a.send();
        t.interrupt();
        CHECK(t.a.peering->neighbours().to("b")->suspended());
        t.connect();
        CHECK(t.a.events == LinkedPair::Events{"up b", "resumed b"});
        CHECK(t.b.events == LinkedPair::Events{"up a", "resumed a"});
        CHECK(t.b.received == 1);
        CHECK(t.a.traffic.find_link("b")->resent == 1);
    }

    TEST_CASE("a link that is not resumed in time is down, and gives back what it owed") {
        LinkedPair t;
        t.connect();
        t.a.send();
        t.a.send();
        t.interrupt();
        t.wait(t.a.options.terminal.dead_after - milliseconds(1));
        CHECK(t.a.events == LinkedPair::Events{"up b"});
        t.wait(milliseconds(1));
        CHECK(t.a.events == LinkedPair::Events{"up b", "down b silent"});
        CHECK(t.a.owed == 2);
        CHECK(t.b.owed == 0);
        CHECK(t.a.peering->neighbours().size() == 0);
    }

    TEST_CASE("a suspended link is down at once when the dial is refused") {
        LinkedPair t;
        t.connect();
        t.interrupt();
        t.a.peering->on_dial_failed(0, {"ETIMEDOUT", "no answer"}, t.a.now);
        CHECK(t.a.events == LinkedPair::Events{"up b"});
        t.a.peering->on_dial_failed(0, {"ECONNREFUSED", "refused"}, t.a.now);
        CHECK(t.a.events == LinkedPair::Events{"up b", "down b refused"});
        CHECK(t.a.peering->dials().failure(0)->why.code == "refused");
    }

    TEST_CASE("a router with our own name is refused") {
        LinkedPair t;
        t.b.options.machine = "a";
        t.connect();
        CHECK(t.b.events.empty());
        CHECK(t.b.connections.find(t.at_b)->terminal.closing_code() == "duplicate-machine");
    }

    TEST_CASE("a link that the deployment no longer has is ended, and so is one that was changed") {
        LinkedPair t;
        t.connect();
        t.a.peering->reconfigure(t.a.now);
        CHECK(t.a.events == LinkedPair::Events{"up b"});
        t.a.options.links[0].cost = 5;
        t.a.peering->reconfigure(t.a.now);
        CHECK(t.a.events == LinkedPair::Events{"up b", "down b shutdown"});
        t.exchange();
        t.connect();
        t.a.options.links.clear();
        t.a.peering->reconfigure(t.a.now);
        CHECK(t.a.events ==
              LinkedPair::Events{"up b", "down b shutdown", "up b", "down b shutdown"});
    }
}

}  // namespace jetway::router::testing
