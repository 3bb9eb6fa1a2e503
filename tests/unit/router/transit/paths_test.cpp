// Paths: which connection leads to a machine. The router `a` has a link to `b`, which relays to `c`.
#include "router/transit/paths.h"

#include "router/backpressure/backpressure.h"
#include "tests/unit/router/mesh.h"

namespace jetway::router::testing {

namespace {

struct PathsOfA {
    PathsOfA() {
        gossip.on_link_up(link.id, "b", 1, now);
        envelope::Announce announce;
        announce.machine_id = "b";
        announce.incarnation = 1;
        announce.full = true;
        announce.routes = {{"b", 1, 0, 0}, {"c", 1, 1, 1}};
        for (const char* machine : {"b", "c"}) {
            envelope::Catalog catalog{
                .machine_id = machine, .incarnation = 1, .revision = 1, .services = {}};
            catalog.pack();
            announce.catalogs.push_back(catalog);
        }
        Bytes body;
        envelope::append_announce(body, announce);
        gossip.on_announce(link.id, body, now);
        REQUIRE(gossip.selected("c") != nullptr);
        update_table();
    }

    void update_table() {
        table.set_machine("b", gossip.find("b"));
        table.set_machine("c", gossip.find("c"));
        table.finish();
    }

    Neighbour& add_direct_to_c(bool is_in_use) {
        Neighbour& direct = neighbours.add_direct("c");
        direct.streams = true;
        direct.is_draining = !is_in_use;
        table.set_direct("c", {direct.id, is_in_use});
        update_table();
        return direct;
    }

    struct Envelope {
        std::string machine = "c";
        std::string source = "client-1@a";
        std::size_t size = 10;
        bool is_protected = false;
        Trust trust = Trust::local;
    };
    const Neighbour* link_for(const Envelope& sent) {
        const Bytes data = text(std::string(sent.size, 'x'));
        envelope::EnvelopeFields keys = fields("web", sent.source);
        keys.data = data;
        Bytes body;
        envelope::append_envelope(body, keys);
        Transit transit;
        transit.pin = sent.machine;
        transit.body = body;
        transit.trust = sent.trust;
        transit.is_protected = sent.is_protected;
        return paths.for_envelope(transit, link.id, false, now);
    }

    // The general path, the shortcut and streams must all give this link.
    void check_all_take(const Neighbour* expected, const std::string& machine, bool is_protected) {
        const MachineEntry& entry = *table.machine(machine);
        REQUIRE_FALSE(Paths::needs_general_path(entry, now));
        CHECK(link_for({.machine = machine, .is_protected = is_protected}) == expected);
        CHECK(paths.for_shortcut(entry, is_protected) == expected);
        CHECK(paths.for_stream(machine, is_protected) == expected);
        CHECK(paths.stream_needs_tunnel(machine, is_protected) == (expected == nullptr));
    }

    base::Instant now{seconds(1)};
    terminal::Options options;
    ConnectionTable connections;
    NeighbourTable neighbours;
    gossip::Gossip gossip{{}, "a", 1};
    RouteTable table{"a"};
    Paths paths{neighbours, table, gossip};
    Destinations destinations{table};
    Transmitter transmitter{options, connections, destinations};
    Counters counters;
    Backpressure backpressure{
        {options, connections, neighbours, paths, transmitter, destinations, counters}};
    Neighbour& link = neighbours.add("b", {});
};

}  // namespace

TEST_SUITE("router.paths") {
    TEST_CASE("open frames follow the route") {
        PathsOfA a;
        a.check_all_take(&a.link, "b", false);
        a.check_all_take(&a.link, "c", false);
        CHECK(a.paths.for_stream("unknown", false) == nullptr);
    }

    TEST_CASE("a stream takes the link to a neighbour whose route exceeds the hop limit") {
        PathsOfA a;
        std::uint8_t hop_limit = 2;
        const Paths paths{a.neighbours, a.table, a.gossip, nullptr, &hop_limit};
        Neighbour& unselected = a.neighbours.add("c", {});
        CHECK(paths.for_stream("c", false) == &unselected);
        CHECK(paths.stream_needs_tunnel("c", true));
        unselected.is_private = true;
        CHECK(paths.for_stream("c", true) == &unselected);
        hop_limit = 3;
        CHECK(paths.for_stream("c", false) == a.neighbours.to("b"));
    }

    TEST_CASE("protected frames take a link only if it is private and ends at their machine") {
        PathsOfA a;
        a.check_all_take(nullptr, "b", true);
        a.link.is_private = true;
        a.check_all_take(&a.link, "b", true);
        a.check_all_take(nullptr, "c", true);
        CHECK(a.paths.open_tunnel("c", a.now).error().code == "no-route");
    }

    TEST_CASE("a tunnel takes only protected envelopes, and flow control knows of it") {
        PathsOfA a;
        const Neighbour& tunnel = a.neighbours.add_tunnel("c");
        const MachineEntry& c = *a.table.machine("c");
        CHECK(a.link_for({.is_protected = true}) == &tunnel);
        CHECK(a.paths.for_shortcut(c, true) == &tunnel);
        a.check_all_take(&a.link, "c", false);
        CHECK(a.paths.own_links(c) == std::array{a.link.id, tunnel.id});
        CHECK(a.paths.leads_to(tunnel.id, c));
        CHECK_FALSE(a.paths.leads_to(tunnel.id, *a.table.machine("b")));
    }

    TEST_CASE("a protected envelope doesn't overtake those that are still in a tunnel") {
        PathsOfA a;
        a.link.is_private = true;
        Neighbour& tunnel = a.neighbours.add_tunnel("b");
        a.check_all_take(&a.link, "b", true);
        tunnel.session.keep_apart({.pin = "b"}, text("earlier"), nullptr);
        CHECK(a.link_for({.machine = "b", .is_protected = true}) == &tunnel);
        CHECK(a.paths.for_shortcut(*a.table.machine("b"), true) == &tunnel);
    }

    TEST_CASE("a direct link takes all of this router's own frames, and nobody else's") {
        PathsOfA a;
        a.neighbours.add_tunnel("c");
        const Neighbour& direct = a.add_direct_to_c(true);
        a.check_all_take(&direct, "c", false);
        a.check_all_take(&direct, "c", true);
        CHECK(Paths::own_link(*a.table.machine("c"), a.link.id) == direct.id);
        CHECK(a.link_for({.trust = Trust::link}) == &a.link);
        CHECK(a.paths.next_hop("c") == &a.link);
    }

    TEST_CASE("before its switch, a direct link takes only heavy senders") {
        PathsOfA a;
        const Neighbour& direct = a.add_direct_to_c(false);
        CHECK(Paths::needs_general_path(*a.table.machine("c"), a.now));
        CHECK(a.link_for({}) == &a.link);
        CHECK(a.link_for({.size = 5'000}) == &direct);
        CHECK(a.link_for({}) == &direct);
        CHECK(a.link_for({.source = "client-2@a"}) == &a.link);
    }

    TEST_CASE("demand is noted for large envelopes and now and then, but not for routers") {
        PathsOfA a;
        a.table.machine("c")->note_at = a.now;  // it may get a direct link
        a.link_for({.source = "router@a"});
        CHECK_FALSE(a.paths.has_news());
        a.link_for({});
        a.link_for({});
        CHECK(a.paths.take_news().size() == 1);
        a.link_for({.size = 5'000});
        a.now += seconds(1);
        a.link_for({});
        const std::vector<DirectNews> news = a.paths.take_news();
        REQUIRE(news.size() == 2);
        CHECK(news[0].machine == "c");
        CHECK(news[0].bytes > 5'000);
    }
}

}  // namespace jetway::router::testing
