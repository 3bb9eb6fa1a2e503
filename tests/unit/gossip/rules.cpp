// Rules for neighbours: other entries are ignored, counted and reported.
#include "gossip/rules.h"

#include "tests/unit/envelope/catalogs.h"
#include "tests/unit/gossip/table.h"

namespace jetway::gossip::testing {

namespace {

Rules for_b(AnnounceRules rules) {
    Rules all;
    all.neighbours.emplace("b", std::move(rules));
    return all;
}

Rules strict(ServiceLists lists) {
    Rules all;
    all.lists = std::make_shared<const ServiceLists>(std::move(lists));
    return all;
}

std::vector<std::string> listed(const Table& t, std::string_view machine) {
    std::vector<std::string> names;
    const auto view = t.gossip.find(machine);
    if (view && view->catalog != nullptr) {
        for (const envelope::CatalogService& entry : view->catalog->services) {
            names.push_back(entry.service.name);
        }
    }
    return names;
}

envelope::Catalog catalog(std::string machine, std::uint64_t revision,
                          const std::vector<std::string>& services) {
    envelope::Catalog made;
    made.machine_id = std::move(machine);
    made.incarnation = 1;
    made.revision = revision;
    for (const std::string& name : services) {
        add_entry(made.services, envelope::entry_named(name));
    }
    return made;
}

}  // namespace

TEST_SUITE("gossip.rules") {
    TEST_CASE("a machine that a neighbour may not announce is ignored") {
        Table t;
        t.gossip.set_rules(for_b({.machines = {{"edge-*"}}, .services = {}}), t.now);
        t.meet(1, "b");
        t.meet(2, "c");
        t.wait(milliseconds(40));
        t.say(1, {{"bank", 1, 1, 1}, {"edge-7", 1, 1, 1}}, {}, {catalog("bank", 1, {"safe"})});
        CHECK(t.via("b") == "b");  // always allowed: it is b's own machine
        CHECK(t.via("edge-7") == "b");
        CHECK(t.via("bank") == "none");
        CHECK_FALSE(t.gossip.find("bank"));
        const auto told = t.wait(milliseconds(40));
        CHECK(route(told.at(2), "edge-7") != nullptr);
        CHECK(route(told.at(2), "bank") == nullptr);
        CHECK(t.gossip.counters().refused == 2);  // the route and the catalog
        CHECK(t.gossip.links()[0].refused == 2);
        CHECK(t.gossip.links()[1].refused == 0);
        CHECK(t.reported("announce-refused") == 1);
        CHECK(t.gossip.counters().full_asked == 0);  // the digest is correct
        t.say(2, {{"bank", 1, 1, 1}});
        CHECK(t.via("bank") == "c");
    }

    TEST_CASE(
        "a service that a neighbour may not announce is taken out, also of what is passed on") {
        Table t;
        t.gossip.set_rules(for_b({.machines = {}, .services = {{"web"}}}), t.now);
        t.meet(1, "b");
        t.meet(2, "c");
        t.wait(milliseconds(40));
        t.say(1, {{"m", 1, 1, 1}}, {}, {catalog("m", 1, {"web", "safe"})});
        CHECK(listed(t, "m") == std::vector<std::string>{"web"});
        CHECK(t.gossip.counters().refused == 1);
        const auto told = t.wait(milliseconds(40)).at(2);
        REQUIRE(told.back().catalogs.size() == 1);
        CHECK(told.back().catalogs[0].services.size() == 1);
        CHECK(t.gossip.counters().full_asked == 0);
    }

    TEST_CASE("the same catalog from a neighbour that may announce all of it is taken whole") {
        Table t;
        t.gossip.set_rules(for_b({.machines = {}, .services = {{"web"}}}), t.now);
        t.meet(1, "b");
        t.meet(2, "c");
        t.say(1, {{"m", 1, 1, 1}}, {}, {catalog("m", 1, {"web", "safe"})});
        t.say(2, {{"m", 1, 2, 2}}, {}, {catalog("m", 1, {"web", "safe"})});
        CHECK(listed(t, "m") == std::vector<std::string>{"web", "safe"});
        t.say(1, {}, {}, {catalog("m", 1, {"web", "safe"})});
        CHECK(listed(t, "m") == std::vector<std::string>{"web", "safe"});
    }

    TEST_CASE("a catalog that was passed on shortened is passed on again when it is whole") {
        Table t;
        t.gossip.set_rules(for_b({.machines = {}, .services = {{"web"}}}), t.now);
        t.meet(1, "b");
        t.meet(2, "c");
        t.meet(3, "d");
        const auto services_told_to_d = [&t] {
            std::size_t services = 0;
            auto sent = t.wait(seconds(10));
            if (std::ranges::any_of(sent.at(3), [](const auto& one) { return !one.updates.empty(); })) {
                t.want(3, "m");
                sent = t.wait(seconds(1));
            }
            for (const envelope::Announce& announce : sent.at(3)) {
                for (const envelope::Catalog& told : announce.catalogs) {
                    services = told.machine_id == "m" ? told.services.size() : services;
                }
            }
            return services;
        };
        t.say(1, {{"m", 1, 1, 1}}, {}, {catalog("m", 1, {"web", "safe"})});
        REQUIRE(services_told_to_d() == 1);
        // d has the same numbers now, and says so. No digest shows what it lacks.
        t.say(3, {{"m", 1, 3, 3}}, {}, {catalog("m", 1, {"web"})});
        t.say(2, {{"m", 1, 2, 2}}, {}, {catalog("m", 1, {"web", "safe"})});
        REQUIRE(listed(t, "m").size() == 2);
        CHECK(services_told_to_d() == 2);
    }

    TEST_CASE("with strict_services a machine has only the services in the lists") {
        Table t;
        t.gossip.set_rules(strict({{"m", {"web"}}, {"b", {}}}), t.now);
        t.meet(1, "b");
        t.say(1, {{"m", 1, 1, 1}, {"stranger", 1, 1, 1}}, {},
              {catalog("m", 1, {"web", "safe"}), catalog("stranger", 1, {"web"}),
               catalog("b", 1, {"web"})});
        CHECK(listed(t, "m") == std::vector<std::string>{"web"});
        CHECK(listed(t, "stranger").empty());
        CHECK(listed(t, "b").empty());
        CHECK(t.via("stranger") == "b");  // it can still forward envelopes
        CHECK(t.gossip.counters().refused == 3);
    }

    TEST_CASE("stricter rules drop at once what they forbid, looser ones ask for it again") {
        Table t;
        t.meet(1, "b");
        t.say(1, {{"m", 1, 1, 1}, {"n", 1, 1, 1}}, {}, {catalog("m", 1, {"web", "safe"})});
        t.wait(seconds(2));
        t.gossip.set_rules(for_b({.machines = {{"m"}}, .services = {{"web"}}}), t.now);
        CHECK(t.via("n") == "none");
        CHECK(t.via("m") == "b");
        CHECK(listed(t, "m") == std::vector<std::string>{"web"});
        CHECK(t.wait(milliseconds(40)).at(1)[0].want_full);
        envelope::Announce full;
        full.full = true;
        full.routes = {{"b", 1, 0, 0}, {"m", 1, 1, 1}, {"n", 1, 1, 1}};
        full.catalogs = {catalog("m", 1, {"web", "safe"})};
        t.say(1, full);
        CHECK(t.via("n") == "none");
        t.wait(seconds(2));
        t.gossip.set_rules({}, t.now);
        CHECK(t.wait(milliseconds(40)).at(1)[0].want_full);
        t.say(1, full);
        CHECK(t.via("n") == "b");
        CHECK(listed(t, "m") == std::vector<std::string>{"web", "safe"});
        CHECK(t.gossip.counters().malformed == 0);
    }

    TEST_CASE("the rules don't apply to what neighbours say of our own machine") {
        Table t;
        t.gossip.set_rules(for_b({.machines = std::vector<std::string>{}, .services = {}}), t.now);
        t.meet(1, "b");
        t.say(1, {{"a", 9, 2, 2}});
        CHECK(t.gossip.sequence() > 9);
    }
}

}  // namespace jetway::gossip::testing
