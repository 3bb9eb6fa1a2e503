// Full announcements, changes, heartbeats and digests.
#include "tests/unit/gossip/table.h"

namespace jetway::gossip::testing {

TEST_SUITE("gossip.exchange") {
    TEST_CASE(
        "the first announcement on a link is full, has our own route at cost 0 and our catalog") {
        Table t;
        t.serve("parser");
        t.gossip.on_link_up(1, "b", 1, t.now);
        const auto sent = t.sent().at(1);
        REQUIRE(sent.size() == 1);
        CHECK(sent[0].full);
        CHECK_FALSE(sent[0].more);
        CHECK(sent[0].machine_id == "a");
        CHECK(sent[0].incarnation == 100);
        CHECK(sent[0].routes == std::vector<envelope::RouteEntry>{{"a", 1, 0, 0}});
        REQUIRE(sent[0].catalogs.size() == 1);
        CHECK(sent[0].catalogs[0].services.begin()->service.name == "parser");
        CHECK(sent[0].digest ==
              envelope::route_digest({"a", 1, 0, 0}) +
                  envelope::catalog_digest("a", 100, sent[0].catalogs[0].revision));
    }

    TEST_CASE("after it only what changed is sent, at once; a second burst waits 20 ms") {
        Table t;
        t.meet(1, "b");
        t.meet(2, "c");
        t.wait(milliseconds(100));
        t.say(1, {{"m", 1, 1, 1}});
        t.say(1, {{"n", 1, 1, 1}});
        const auto first = t.sent().at(2);
        REQUIRE(first.size() == 1);
        CHECK(first[0].routes.size() == 2);
        CHECK_FALSE(first[0].full);
        t.now += milliseconds(1);
        t.say(1, {{"o", 1, 1, 1}});
        CHECK(t.sent().empty());
        CHECK(t.gossip.next_deadline() == t.now + milliseconds(19));
        CHECK(t.wait(milliseconds(18)).empty());
        CHECK(t.wait(milliseconds(1)).at(2).size() == 1);
    }

    TEST_CASE("a settled link costs a heartbeat each interval, with the digest and nothing else") {
        Table t;
        t.meet(1, "b");
        t.wait(seconds(5));
        const std::uint64_t before = t.gossip.counters().bytes_announced;
        const auto sent = t.wait(seconds(10)).at(1);
        CHECK(sent.size() == 2);
        CHECK(sent[1].routes.empty());
        CHECK(sent[1].digest == sent[0].digest);
        CHECK(t.gossip.counters().bytes_announced - before < 200);
    }

    TEST_CASE("a shorter interval holds from the moment that it is set") {
        Table t;
        t.meet(1, "b");
        t.wait(seconds(6));
        Options options;
        options.interval = seconds(1);
        t.gossip.set_options(options, t.now);
        CHECK(t.wait(seconds(4)).at(1).size() == 4);
    }

    TEST_CASE("the digest is the sum over what was announced and not retracted") {
        Table t;
        t.meet(1, "b");
        t.meet(2, "c");
        t.say(1, {{"m", 1, 1, 1}});
        t.wait(milliseconds(40));
        t.say(1, {{"m", 1, infinity, 0}});
        const auto sent = t.wait(milliseconds(40)).at(2);
        CHECK(sent.back().digest ==
              envelope::route_digest({"a", 1, 0, 0}) + envelope::catalog_digest("a", 100, 1) +
                  envelope::route_digest({"b", 1, 1, 1}) + envelope::route_digest({"c", 1, 1, 1}));
    }

    TEST_CASE("a digest that differs asks for a full one, at most once a second") {
        Table t;
        t.meet(1, "b");
        envelope::Announce odd;
        odd.digest = 42;
        t.say(1, odd, false);
        const auto sent = t.sent().at(1);
        CHECK(sent[0].want_full);
        t.now += milliseconds(100);
        t.say(1, odd, false);
        CHECK(t.wait(milliseconds(899)).empty());
        CHECK(t.wait(milliseconds(1)).at(1)[0].want_full);
        CHECK(t.gossip.counters().full_asked == 2);
    }

    TEST_CASE("a neighbour that asks for a full announcement gets it, at most once a second") {
        Table t;
        t.meet(1, "b");
        t.wait(seconds(1));
        envelope::Announce want;
        want.want_full = true;
        t.say(1, want);
        CHECK(t.sent().at(1)[0].full);
        t.now += milliseconds(100);
        t.say(1, want);
        t.say(1, want);
        CHECK(t.wait(milliseconds(899)).empty());
        CHECK(t.wait(milliseconds(1)).at(1).size() == 1);
    }

    TEST_CASE("a full announcement retracts what it doesn't name, once its last part is there") {
        Table t;
        t.meet(1, "b");
        t.say(1, {{"m", 1, 1, 1}, {"n", 1, 1, 1}});
        envelope::Announce part;
        part.full = part.more = true;
        part.routes = {{"b", 1, 0, 0}};
        t.say(1, part);
        CHECK(t.via("m") == "b");
        part.more = false;
        part.routes = {{"n", 1, 1, 1}};
        t.say(1, part);
        CHECK(t.via("m") == "none");
        CHECK(t.via("n") == "b");
        CHECK(t.via("b") == "b");
        t.wait(seconds(1));
        CHECK(t.gossip.counters().full_asked == 0);
    }

    TEST_CASE("a resumed link keeps its routes and starts with a heartbeat") {
        Table t;
        t.meet(1, "b");
        t.wait(milliseconds(40));
        t.gossip.on_link_resumed(1, t.now);
        CHECK(t.via("b") == "b");
        const envelope::Announce first = t.sent().at(1)[0];
        CHECK((!first.full && first.routes.empty() && first.catalogs.empty()));
    }

    TEST_CASE("an announcement stops growing at 64 KiB, and the rest follows") {
        Table t;
        t.meet(1, "b");
        envelope::Announce big;
        for (int i = 0; i < 2000; ++i) {
            const std::string name = "m" + std::to_string(i);
            big.routes.push_back({name + std::string(40, '-') + "x", 1, 1, 1});
            if (i % 5 == 0) {
                auto catalog = Table::catalog(big.routes.back().machine_id, 1, 1);
                catalog.services.edit([](auto& all) {
                    all[0].service.capabilities.assign(60, std::string(120, 'x'));
                });
                big.catalogs.push_back(std::move(catalog));
            }
        }
        t.say(1, big);
        t.wait(milliseconds(40));
        t.gossip.on_link_up(2, "c", 1, t.now);
        Gossip c(Options{}, "c", 1);
        c.on_link_up(9, "a", 1, t.now);
        std::size_t sent = 0;
        bool whole = false;
        for (int turn = 0; turn < 500; ++turn, t.now += milliseconds(1)) {
            t.gossip.on_deadline(t.now);
            for (const Gossip::Outgoing& one : t.gossip.take_outgoing()) {
                if (one.link != 2) {
                    continue;
                }
                const auto read = envelope::read_announce(one.body);
                CHECK(one.body.size() < 70'000);
                CHECK(read->full == !whole);  // all routes first, then the catalogs
                whole = !read->more;
                CHECK((whole || read->catalogs.empty()));
                c.on_announce(9, one.body, t.now);
                ++sent;
            }
            c.on_deadline(t.now);
            for (const Gossip::Outgoing& wants : c.take_outgoing()) {
                t.gossip.on_announce(2, wants.body, t.now);
            }
        }
        CHECK(sent > 40);
        CHECK(c.machines().size() == 2003);
        std::size_t catalogs = 0;
        for (const auto& view : c.machines()) {
            catalogs += view.catalog != nullptr ? 1U : 0U;
        }
        CHECK(catalogs == 402);  // with those of a and c
        c.on_deadline(t.now + seconds(2));
        c.take_outgoing();
        CHECK(c.counters().full_asked == 0);
    }

    TEST_CASE("a link that takes nothing more gets nothing, and needs no deadline") {
        Table t;
        t.meet(1, "b");
        t.wait(seconds(1));
        t.say(1, {{"m", 1, 1, 1}});
        t.gossip.on_link_up(2, "c", 1, t.now);
        const auto not_c = [](LinkId link) { return link != 2; };
        for (const auto& outgoing : t.gossip.take_outgoing(not_c)) {
            CHECK(outgoing.link == 1);
        }
        CHECK(t.gossip.next_deadline() > t.now);
        t.say(1, {{"m", 1, infinity, 0}, {"n", 1, 1, 1}});
        const auto sent = t.sent().at(2);
        REQUIRE(sent.size() == 1);
        CHECK(route(sent, "m") == nullptr);  // what has passed meanwhile isn't told
        CHECK(route(sent, "n") != nullptr);
    }

    TEST_CASE("an announcement that is malformed, or bears another name, is counted and ignored") {
        Table t;
        t.meet(1, "b");
        t.wait(milliseconds(40));
        const std::uint64_t version = t.gossip.table_version();
        base::Bytes good;
        envelope::Announce announce;
        announce.machine_id = "b";
        announce.routes = {{"m", 1, 1, 1}};
        envelope::append_announce(good, announce);
        for (std::size_t i = 0; i < good.size(); ++i) {
            t.gossip.on_announce(1, base::ByteView(good).first(i), t.now);
        }
        announce.machine_id = "c";
        base::Bytes stranger;
        envelope::append_announce(stranger, announce);
        t.gossip.on_announce(1, stranger, t.now);
        t.gossip.on_announce(77, good, t.now);
        CHECK(t.gossip.counters().malformed == good.size() + 2);
        CHECK(t.reported("bad-announce") == 1);  // reported at most once a second
        CHECK(t.gossip.table_version() == version);
        CHECK(t.sent().empty());
    }

    TEST_CASE("shutting down retracts our machine and all that we offered, at once and for good") {
        Table t;
        t.meet(1, "b");
        t.meet(2, "c");
        t.wait(milliseconds(40));
        t.say(1, {{"m", 1, 1, 1}});
        t.sent();
        t.gossip.retract_self(t.now);
        const auto sent = t.sent().at(2);
        for (const char* machine : {"a", "b", "c", "m"}) {
            REQUIRE(route(sent, machine) != nullptr);
            CHECK(route(sent, machine)->cost == infinity);
        }
        CHECK(sent.back().digest == 0);
        t.say(1, {{"n", 1, 1, 1}});
        CHECK(t.wait(seconds(1)).empty());
    }
}

}  // namespace jetway::gossip::testing
