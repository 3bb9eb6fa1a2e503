// Backpressure alone, without a router. flow_test.cpp tests it in a line of three routers.
#include "router/backpressure/backpressure.h"

#include "envelope/announce.h"
#include "envelope/hello.h"
#include "router/backpressure/backlogs.h"
#include "tests/unit/envelope/catalogs.h"
#include "tests/unit/router/peer.h"

namespace jetway::router::testing {

namespace {

using Addresses = std::vector<std::string>;

// Machine `a` with one neighbour, `b`, which lists the service `far`.
class Machine : terminal::Receiver {
public:
    terminal::Options options;
    base::Instant now{seconds(1)};
    ConnectionTable connections;
    NeighbourTable neighbours;
    RouteTable table{"a"};
    Destinations destinations{table};
    Transmitter transmitter{options, connections, destinations};
    Counters counters;
    gossip::Gossip gossip{{}, "a", 1};
    Paths paths{neighbours, table, gossip};
    Backpressure backpressure{
        {options, connections, neighbours, paths, transmitter, destinations, counters}};
    Neighbour& b = neighbours.add("b", {});
    Addresses sent_on;  // pins of envelopes that have waited and were then sent
    Addresses refused;  // pins of envelopes that have waited too long

    Machine() {
        options.queue = 8'000;  // high mark 2,000, low mark 1,000
        b.terminal = connect(envelope::Role::router).terminal.id();
        connections.find(b.terminal)->neighbour = b.id;
        gossip.on_link_up(b.id, "b", 1, now);
        announce(1);
    }

    Connection& connect(envelope::Role role = envelope::Role::service) {
        Connection& connection = *connections.open(options, "terminal", terminal::Type::local,
                                                   {.peer_address = {}}, now);
        envelope::Hello hello;
        hello.protocol = {envelope::protocol_version};
        hello.role = role;
        hello.release = JETWAY_VERSION;
        hello.machine_id = role == envelope::Role::router ? "b" : "";
        hello.incarnation = 1;
        Bytes body;
        envelope::append_hello(body, hello);
        Bytes frame;
        envelope::append_frame(frame, {.kind = Kind::hello, .pin = {}}, body);
        connection.terminal.on_bytes(frame, nullptr, now, *this);
        REQUIRE(connection.terminal.up());
        return connection;
    }

    // b announces itself with this cost. 65,535 means that it is gone.
    void announce(std::uint16_t cost) {
        envelope::Announce said;
        said.machine_id = "b";
        said.incarnation = 1;
        said.full = true;
        if (cost != envelope::infinity) {
            said.routes = {{"b", 1, 0, 0}};
            envelope::Catalog catalog{
                .machine_id = "b", .incarnation = 1, .revision = 1, .services = {}};
            add_entry(catalog.services, {services({"far"})[0], 1, envelope::Health::up});
            catalog.pack();
            said.catalogs = {catalog};
        }
        Bytes body;
        envelope::append_announce(body, said);
        gossip.on_announce(b.id, body, now);
        table.set_machine("b", gossip.find("b"));
        table.finish();
        destinations.forget();
        backpressure.on_table_changed(now);
    }

    // An envelope of at least `size` bytes, from a service or from b.
    struct Envelope {
        Bytes body;
        Transit transit;
    };
    Envelope envelope(const Connection& from, std::string_view to, std::size_t size = 100,
                      std::string_view pin = {}) {
        const Bytes data = text(std::string(size, 'x'));
        envelope::EnvelopeFields said = fields(to, "someone@b");
        said.data = data;
        Envelope made;
        envelope::append_envelope(made.body, said);
        made.transit.from = from.terminal.id();
        made.transit.body = made.body;
        made.transit.pin = pin;
        made.transit.arrived = now;
        return made;
    }

    // Sends an envelope as Forwarder does.
    void deliver(const Connection& from, std::string_view to, Connection& taker,
                 std::size_t size = 100) {
        Envelope sent = envelope(from, to, size);
        REQUIRE(taker.terminal.send({.pin = {}}, sent.transit.body, nullptr, now));
        backpressure.on_queued(taker, sent.transit, now);
    }
    HeldDestinations::Keeping keep(const Connection& from, std::string_view to,
                                   std::string_view pin = "b") {
        Envelope sent = envelope(from, to, 100, pin);
        return backpressure.held().keep(sent.transit, now);
    }
    void turn(base::Duration later = {}) {
        now += later;
        backpressure.turn(now, [this](Transit& transit, bool too_late) {
            (too_late ? refused : sent_on).emplace_back(transit.pin);
        });
    }

    // Empties the connection's queue. Returns the addresses in its frames of this kind.
    Addresses told(Connection& connection, Kind kind) {
        Addresses addresses;
        envelope::FrameReader reader(1U << 20U);
        terminal::OutputQueue& output = connection.terminal.output();
        const std::size_t size = output.waiting();
        for (const base::Chunk& chunk : output.take()) {
            reader.feed(chunk.view(), nullptr, [&](const envelope::Frame& frame) {
                if (frame.kind == kind) {
                    addresses.emplace_back(envelope::read_hold(frame.body).value_or("?"));
                }
                return true;
            });
        }
        output.written(size);
        return addresses;
    }

private:
    void on_hello(TerminalId from, envelope::Hello hello) override {
        connections.find(from)->terminal.accept("terminal", hello);
    }
    void on_frame(TerminalId, const envelope::Frame&) override {}
    void on_goodbye(TerminalId, const envelope::Goodbye&) override {}

};

}  // namespace

TEST_SUITE("router.flow_control") {
    TEST_CASE("a sender gets one HOLD for an address, and RESUME once the queue is short") {
        Machine a;
        Connection& sender = a.connect();
        Connection& slow = a.connect();
        a.deliver(sender, "slow", slow, 1'900);
        CHECK(a.backpressure.empty());
        a.deliver(sender, "slow", slow);
        a.deliver(sender, "slow", slow);
        CHECK(a.backpressure.congested(slow.terminal.id()));
        CHECK(a.told(sender, Kind::hold) == Addresses{"slow"});
        a.turn();
        CHECK(a.told(sender, Kind::resume).empty());
        a.told(slow, Kind::hold);  // the service reads its whole queue
        a.turn();
        CHECK(a.told(sender, Kind::resume) == Addresses{"slow"});
        CHECK(a.backpressure.empty());
        CHECK(a.backpressure.sent_holds() == 0);
    }

    TEST_CASE("a neighbour is told the service with this machine's name") {
        Machine a;
        Connection& slow = a.connect();
        Connection& carrier = *a.connections.find(a.b.terminal);
        a.deliver(carrier, "slow", slow, 2'500);
        CHECK(a.told(carrier, Kind::hold) == Addresses{"slow@a"});
    }

    TEST_CASE("a sender that is held for two reasons goes on after the last one") {
        Machine a;
        Connection& sender = a.connect();
        Connection& first = a.connect();
        Connection& second = a.connect();
        a.deliver(sender, "slow@a", first, 2'500);
        a.deliver(sender, "slow@a", second, 2'500);
        CHECK(a.told(sender, Kind::hold) == Addresses{"slow@a"});
        a.told(first, Kind::hold);
        a.turn();
        CHECK(a.told(sender, Kind::resume).empty());
        a.told(second, Kind::hold);
        a.turn();
        CHECK(a.told(sender, Kind::resume) == Addresses{"slow@a"});
    }

    TEST_CASE("a service that sends on in spite of HOLD is paused until RESUME") {
        Machine a;
        Connection& sender = a.connect();
        Connection& slow = a.connect();
        a.deliver(sender, "slow", slow, 2'500);  // more than the low mark in one envelope
        REQUIRE(a.backpressure.paused(sender.terminal.id()));
        std::vector<Backpressure::Pause> pauses = a.backpressure.take_pauses();
        REQUIRE(pauses.size() == 1);
        CHECK(pauses[0].pause);
        a.deliver(sender, "slow", slow);
        CHECK(a.backpressure.take_pauses().empty());
        a.told(slow, Kind::hold);
        a.turn();
        pauses = a.backpressure.take_pauses();
        REQUIRE(pauses.size() == 1);
        CHECK_FALSE(pauses[0].pause);
        CHECK_FALSE(a.backpressure.paused(sender.terminal.id()));
    }

    TEST_CASE("envelopes for a held destination wait, and go on after RESUME") {
        Machine a;
        Connection& sender = a.connect();
        CHECK(a.keep(sender, "far") == HeldDestinations::Keeping::not_held);
        a.backpressure.held().on_hold(a.b, "far@b", a.now);
        CHECK(a.keep(sender, "far") == HeldDestinations::Keeping::waits);
        CHECK(a.keep(sender, "far@b") == HeldDestinations::Keeping::waits);
        CHECK(a.keep(sender, "other@b") == HeldDestinations::Keeping::not_held);
        CHECK(a.keep(sender, "router@b") == HeldDestinations::Keeping::not_held);
        CHECK(a.told(sender, Kind::hold) == Addresses{"far", "far@b"});
        CHECK(a.backpressure.held().waiting() == 2);
        a.turn();
        CHECK(a.sent_on.empty());
        a.backpressure.held().on_resume(a.b, "far@b", a.now);
        a.turn();
        CHECK(a.sent_on == Addresses{"b", "b"});
        CHECK(a.refused.empty());
        CHECK(a.told(sender, Kind::resume) == Addresses{"far", "far@b"});
        CHECK(a.backpressure.empty());
    }

    TEST_CASE("a hold that lasts for too long ends, and what waited is refused") {
        Machine a;
        Connection& sender = a.connect();
        a.backpressure.held().on_hold(a.b, "far@b", a.now);
        a.keep(sender, "far");
        CHECK(a.backpressure.next_deadline() == a.now + a.options.hold_timeout);
        a.turn(a.options.hold_timeout);
        CHECK(a.refused == Addresses{"b"});
        CHECK(a.told(sender, Kind::resume) == Addresses{"far"});
        CHECK(a.backpressure.next_deadline() == base::never);
    }

    TEST_CASE("no more waits than limits.held") {
        Machine a;
        a.options.held = 250;
        Connection& sender = a.connect();
        a.backpressure.held().on_hold(a.b, "far@b", a.now);
        CHECK(a.keep(sender, "far") == HeldDestinations::Keeping::waits);
        CHECK(a.keep(sender, "far") == HeldDestinations::Keeping::no_room);
    }

    TEST_CASE("a held destination has room for what a link has in flight, and no more") {
        Machine a;
        a.options.unacknowledged = 2 * a.options.queue;
        a.backpressure.held().on_hold(a.b, "far@b", a.now);
        while (a.keep(*a.connections.find(a.b.terminal), "far") ==
               HeldDestinations::Keeping::waits) {
        }
        CHECK(a.backpressure.held().waiting_bytes() >
              a.options.high_mark() + a.options.unacknowledged);
        CHECK(a.backpressure.held().waiting_bytes() < 4 * a.options.queue);
    }

    TEST_CASE("large envelopes leave room for small ones, at a held destination and in a backlog") {
        constexpr std::size_t large = 2'000'000;
        Machine a;
        a.options.queue = a.options.backlog = 1'000'000;
        a.options.held = 3 * large + 2'000;
        Connection& client = a.connect();
        a.backpressure.held().on_hold(a.b, "far@b", a.now);
        const auto keeps = [&](std::size_t size) {
            Machine::Envelope sent = a.envelope(client, "far", size, "b");
            return a.backpressure.held().keep(sent.transit, a.now) ==
                   HeldDestinations::Keeping::waits;
        };
        Backlogs backlogs(a.options, a.connections);
        const auto delivers = [&](std::size_t size) {
            const bool has_room = backlogs.has_room(client, "near", size);
            if (has_room) {
                backlogs.on_delivered(client, "near", size, a.now);
            }
            return has_room;
        };
        const auto fill = [](const auto& takes, std::size_t size) {
            std::size_t bytes = 0;
            while (takes(size)) {
                bytes += size;
            }
            return bytes;
        };
        CHECK(fill(keeps, large) == 3 * large);
        CHECK(fill(delivers, large) > 3 * large);
        for (const std::size_t small : {fill(keeps, 10'000), fill(delivers, 10'000)}) {
            CHECK(small > a.options.queue / 2);
            CHECK(small < 3 * a.options.queue);
        }
    }

    TEST_CASE("one machine gets half of the held destinations") {
        Machine a;
        for (std::size_t i = 0; i < HeldDestinations::most_destinations; ++i) {
            a.backpressure.held().on_hold(a.b, std::to_string(i) + "@b", a.now);
        }
        CHECK(a.backpressure.held().size() == HeldDestinations::most_destinations / 2);
        CHECK(a.backpressure.held().size() >= 4'096);  // as in 0.4.0
    }

    TEST_CASE("a HOLD from a neighbour that isn't on the way to the machine is ignored") {
        Machine a;
        for (const char* address : {"far@a", "far@nowhere", "far", "@", "far@*"}) {
            a.backpressure.held().on_hold(a.b, address, a.now);
        }
        CHECK(a.backpressure.empty());
    }

    TEST_CASE("a hold ends when its machine is no longer reached by the link that asked") {
        Machine a;
        Connection& sender = a.connect();
        a.backpressure.held().on_hold(a.b, "far@b", a.now);
        a.keep(sender, "far");
        a.announce(envelope::infinity);
        a.turn();
        CHECK(a.sent_on == Addresses{"b"});
        CHECK(a.backpressure.empty());
    }

    TEST_CASE("after a link is resumed both sides repeat what they hold") {
        Machine a;
        Connection& slow = a.connect();
        Connection& carrier = *a.connections.find(a.b.terminal);
        a.deliver(carrier, "slow", slow, 2'500);
        a.backpressure.held().on_hold(a.b, "far@b", a.now);
        a.told(carrier, Kind::hold);
        a.backpressure.on_link_resumed(a.b, a.now);
        CHECK(a.told(carrier, Kind::hold) == Addresses{"slow@a"});
        a.turn();
        CHECK(a.backpressure.held().find("b", "far") != nullptr);
        a.turn(a.options.hello);  // b hasn't repeated its HOLD
        CHECK(a.backpressure.held().find("b", "far") == nullptr);
    }
}

}  // namespace jetway::router::testing
