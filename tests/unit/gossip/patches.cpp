// Several routers that exchange patches.
#include <doctest/doctest.h>

#include <deque>
#include <set>

#include "base/random.h"
#include "tests/unit/envelope/catalogs.h"
#include "tests/unit/gossip/table.h"

namespace jetway::gossip::testing::patch_tests {

struct Net {
    using Pairs = std::vector<std::pair<LinkId, LinkId>>;

    // A router's link to another one has that one's number.
    Net(LinkId count, const Pairs& pairs) {
        for (LinkId i = 0; i < count; ++i) {
            routers.emplace_back(Options{}, "m" + std::to_string(i), 100);
        }
        for (const auto& [a, b] : pairs) {
            for (const auto& [from, to] : Pairs{{a, b}, {b, a}}) {
                routers[from].on_link_up(to, "m" + std::to_string(to), 1, now);
            }
        }
        for (int i = 0; i < 500; ++i) {
            set("name." + std::to_string(i), true);
        }
        pass(seconds(12));
    }
    void set(const std::string& name, bool is_there) {
        changes[name].assign(is_there ? 1 : 0, envelope::entry_named(name));
        routers[0].set_services(
            [this](const auto& present) { return present.with(std::exchange(changes, {})); }, now);
    }
    // Returns the bytes of that time. `copies` says how often an announcement arrives.
    std::size_t pass(base::Duration duration) {
        std::size_t bytes = 0;
        for (const base::Instant end = now + duration; now < end; now += milliseconds(10)) {
            std::vector<std::pair<LinkId, Gossip::Outgoing>> sent;
            for (LinkId from = 0; from < routers.size(); ++from) {
                routers[from].on_deadline(now);
                for (Gossip::Outgoing& one : routers[from].take_outgoing()) {
                    sent.emplace_back(from, std::move(one));
                }
            }
            for (auto& [from, one] : sent) {
                bytes += one.body.size();
                for (auto left = copies(from, one); left > 0; --left) {
                    routers[one.link].on_announce(from, one.body, now);
                }
            }
        }
        return bytes;
    }
    const envelope::Catalog& at(LinkId router) { return *routers[router].find("m0")->catalog; }
    bool agrees() {
        return std::ranges::all_of(routers, [this](Gossip& one) {
            const auto view = one.find("m0");
            return view && view->catalog && view->catalog->bytes() == at(0).bytes();
        });
    }

    base::Instant now{seconds(1'000)};
    std::deque<Gossip> routers;
    envelope::CatalogEntries::ByName changes;
    std::function<std::uint64_t(LinkId, Gossip::Outgoing&)> copies = [](LinkId, auto&) {
        return 1U;
    };
};

const Net::Pairs prism = {{0, 1}, {1, 2}, {0, 2}, {3, 4}, {4, 5}, {3, 5}, {0, 3}, {1, 4}, {2, 5}};

TEST_SUITE("gossip.patches") {
    TEST_CASE("one name costs a few small announcements, and a resumed link no catalog") {
        Net net(6, prism);
        REQUIRE(net.agrees());
        const std::size_t idle = net.pass(seconds(10));
        net.set("new", true);
        std::size_t bytes = net.pass(milliseconds(100));
        CHECK(net.agrees());
        bytes += net.pass(milliseconds(9'900));
        CHECK(bytes < idle + 1'300);
        net.routers[0].on_link_resumed(1, net.now);
        net.routers[1].on_link_resumed(0, net.now);
        CHECK(net.pass(seconds(10)) < idle + 1'500);
    }

    TEST_CASE("lost, repeated and false patches end in the right catalog") {
        for (std::uint64_t seed = 1; seed <= 4; ++seed) {
            CAPTURE(seed);
            base::Random random(seed);
            Net net(6, prism);
            net.copies = [&](LinkId, Gossip::Outgoing& one) {
                envelope::Announce announce = *envelope::read_announce(one.body);
                if (announce.updates.empty() || announce.updates[0].patches.empty()) {
                    return std::uint64_t{1};
                }
                if (base::Bytes& edits = announce.updates[0].patches[0].edits;
                    random.below(4) == 0) {
                    edits[random.below(edits.size())] ^= 1U;
                    one.body.clear();
                    envelope::append_announce(one.body, announce);
                }
                return random.below(3);
            };
            for (int i = 0; i < 30; ++i) {
                net.set("name." + std::to_string(random.below(600)), random.below(2) == 0);
                net.pass(milliseconds(10 * random.below(20)));
            }
            net.pass(seconds(20));
            CHECK(net.agrees());
        }
    }

    TEST_CASE("a router whose upstream neighbour keeps a change back gets it from the side") {
        Net net(3, {{0, 1}, {0, 2}, {1, 2}});
        net.copies = [](LinkId from, const Gossip::Outgoing& one) {
            return from == 0 && one.link == 2 ? 0U : 1U;
        };
        net.set("new", true);
        net.pass(seconds(6));
        CHECK(net.agrees());
    }

    TEST_CASE("a patch brings no name that the rules forbid") {
        Net net(3, {{0, 1}, {1, 2}});
        Rules rules;
        SUBCASE("for this neighbour") {
            rules.neighbours["m0"].services = {{"name.*"}};
        }
        SUBCASE("for all") {
            auto lists = std::make_shared<ServiceLists>();
            for (int i = 0; i <= 500; ++i) {
                (*lists)["m0"].insert("name." + std::to_string(i));
            }
            rules.lists = lists;
        }
        net.routers[1].set_rules(rules, net.now);
        net.pass(seconds(3));
        for (const char* name : {"payroll", "name.500"}) {
            net.set(name, true);
            net.pass(seconds(1));
        }
        CHECK(net.at(1).services.size() == 501);
        CHECK(net.at(2).services == net.at(1).services);
        net.routers[1].set_rules({}, net.now);
        net.pass(seconds(5));
        CHECK(net.agrees());
    }
}

}  // namespace jetway::gossip::testing::patch_tests
