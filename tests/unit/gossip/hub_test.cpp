// A router with many links to machines that relay nothing.
#include "gossip/pace.h"
#include "tests/unit/gossip/table.h"

namespace jetway::gossip::testing {

namespace {

struct Hub : Table {
    static constexpr LinkId relay = 1;
    static constexpr LinkId leaf = 2;
    static constexpr LinkId links = 256;

    Hub() {
        for (LinkId link = 1; link <= links; ++link) {
            names[link] = "n" + std::to_string(link);
            gossip.on_link_up(link, names[link], 1, now);
            envelope::Announce first;
            first.full = true;
            first.routes = {{names[link], 1, 0, 0}};
            say(link, first);
        }
        say(relay, {{"far", 1, 1, 1}});
        wait(seconds(1));
    }
};

}  // namespace

TEST_SUITE("gossip.hub") {
    TEST_CASE("a leaf gets the first change at once, and all others in fewer announcements") {
        Hub t;
        t.say(Hub::relay, {{"first", 1, 1, 1}});
        CHECK(t.sent()[Hub::leaf].size() == 1);
        std::size_t to_relay = 0;
        std::size_t to_leaf = 0;
        std::size_t routes = 0;
        for (int i = 1; i <= 30; ++i) {
            t.say(Hub::relay, {{"m" + std::to_string(i), 1, 1, 1}});
            auto sent = t.wait(i < 30 ? milliseconds(20) : Options().request_timeout / 2);
            to_relay += sent[Hub::relay].size();
            to_leaf += sent[Hub::leaf].size();
            for (const envelope::Announce& announce : sent[Hub::leaf]) {
                routes += announce.routes.size();
            }
        }
        CHECK(to_relay == 30);
        CHECK(to_leaf <= 10);
        CHECK(routes == 30);
    }

    TEST_CASE("a hub forgets the leaves that have gone") {
        Hub t;
        for (LinkId link = Hub::leaf + 1; link <= Hub::links; ++link) {
            t.gossip.on_link_down(link, t.now);
        }
        t.wait(minutes(11));
        CHECK(t.gossip.known_machines() == 3);
    }

    TEST_CASE("one stall delays routes for less time than envelopes wait, in a mesh of any size") {
        for (const std::size_t machines : {6U, 170U, 1'000U, 10'000U}) {
            CAPTURE(machines);
            gossip::Pace pace;
            base::Instant now{};
            for (int i = 0; i < 10; ++i) {
                now += seconds(1);
                pace.on_changes_sent(machines, now);
            }
            pace.on_timer(milliseconds(1'400));
            CHECK(pace.pause(now) + gossip::Pace::leaf_pause(machines) < Options().request_timeout);
            for (int i = 0; i < 5; ++i) {
                pace.on_timer(milliseconds(1'400));
            }
            CHECK(pace.pause(now) > seconds(1));
        }
    }
}

}  // namespace jetway::gossip::testing
