// These tests check that a router forgets the ephemeral members that have left.
#include <doctest/doctest.h>

#include "protocols/enrollment/ephemeral.h"
#include "router/connections/protected_callers.h"
#include "router/events/event_log.h"
#include "router/events/history.h"
#include "router/links/roster.h"
#include "router/table/reachability.h"
#include "tests/unit/envelope/catalogs.h"

namespace jetway::router::forgetting {

namespace {

base::Instant second(int number) {
    return base::Instant() + std::chrono::seconds(number);
}

std::shared_ptr<const envelope::Catalog> stopping_worker(int number) {
    enrollment::Invitation invitation;
    invitation.name = "gpu-*";
    auto catalog = std::make_shared<envelope::Catalog>();
    catalog->machine_id = enrollment::ephemeral_name(invitation, std::to_string(number));
    catalog->ephemeral = catalog->stopping = true;
    add_entry(catalog->services, envelope::entry_named("pool-" + std::to_string(number)));
    catalog->services.edit([](auto& all) { all.back().policy = "pool"; });
    catalog->pack();
    return catalog;
}

}  // namespace

TEST_SUITE("router.forgetting") {
    TEST_CASE("ephemeral members push no other change out of the history") {
        History history(4'096, second(0));
        const Way way{"hub", "to-hub", 1, 1};
        history.note("hub", way, nullptr, {}, second(1));
        for (int i = 1; i <= 2'000; ++i) {
            const auto catalog = stopping_worker(i);
            history.note(catalog->machine_id, way, catalog, {}, second(2 * i));
            history.note(catalog->machine_id, {}, nullptr, {}, second(2 * i + 1));
        }
        CHECK(history.size() <= History::ephemeral_max + 1);
        CHECK(history.changes({.of = "hub", .limit = 1}).changes.at(0).number == 1);
        CHECK(history.changes({.of = "", .limit = 1}).changes.at(0).number == 8'001);
        CHECK(history.table_at(second(1)).size() == 1);
        CHECK(history.table_at(second(4'000)).size() == 2);
    }

    TEST_CASE("routine events push no recent warning out of the log") {
        using enum base::Report::Level;
        EventLog log;
        log.add({warning, "held", {}}, second(0));
        for (std::size_t i = 0; i < EventLog::most + 9; ++i) {
            log.add({info, "link up", {}}, second(1));
        }
        CHECK(log.has(0, warning));
        CHECK(log.read(0, info, 2).missed == 10);
        log.add({info, "link up", {}}, second(301));
        CHECK_FALSE(log.has(0, warning));
    }

    TEST_CASE("the latest pools outlast their forgotten workers") {
        Reachability machines;
        const std::vector<gossip::LearnedRoute> routes{{.cost = 1}};
        for (int i = 0; i < 300; ++i) {
            const auto catalog = stopping_worker(i);
            const std::string& name = catalog->machine_id;
            machines.on_changed(
                name, gossip::Gossip::MachineView{name, routes, routes.data(), catalog, false},
                second(60 * i));
            machines.on_changed(name, {}, second(60 * i));
            CHECK(machines.sweep({}, second(60 * i + 59)) == std::vector{name});
            CHECK(machines.state_of(name) == Reachability::State::unknown);
        }
        CHECK(machines.departed().size() == 256);
        CHECK(machines.departed().at("pool-299").pool != nullptr);
        machines.sweep({}, second(60 * 300) + Reachability::absent_ttl);
        CHECK(machines.departed().empty());
    }

    TEST_CASE("a neighbour's record of one is neither listed nor answered") {
        const Revocations revocations;
        Roster roster(revocations);
        const envelope::MemberRecord missing{
            stopping_worker(1)->machine_id, 1'800'000'000'000, 5, {}};
        CHECK_FALSE(roster.merge(missing, second(9)));
        CHECK_FALSE(roster.refutes(missing));
    }

    TEST_CASE("answers to ephemeral callers stay protected, without an entry for each") {
        ProtectedCallers callers;
        for (int i = 0; i < 1'000; ++i) {
            const std::string address = "client-1@" + stopping_worker(i)->machine_id;
            callers.add(address);
            CHECK(callers.contains(address));
        }
        CHECK(callers.store().size() == 257);
        CHECK_FALSE(callers.contains("client-1@app"));
    }
}

}  // namespace jetway::router::forgetting
