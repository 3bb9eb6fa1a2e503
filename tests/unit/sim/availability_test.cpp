// Checks each row of the table "How long a call waits" in docs/protocol.md.
#include <doctest/doctest.h>

#include <fstream>
#include <sstream>

#include "sim/world/program.h"
#include "tests/unit/sim/sites.h"

extern const char source_root[];

namespace jetway::sim {
namespace availability_test {

using router::Availability;
using std::chrono::milliseconds;
using std::chrono::seconds;
using Kind = router::Waiter::Kind;

// Two joined machines. One of them has the only worker of a pool, and the other one watches it.
struct Pair {
    explicit Pair(const std::string& situation)
        : worker_host(situation.find("ephemeral") != std::string::npos ? 1 : 0) {
        base::Random random(1);
        network.set_up(world, random);
        world.host(1).certificate.claims.is_ephemeral = worker_host == 1;
        world.host(1).certificate.not_after = 86'400;
        world.host(1).records.set_keys(
            HostRecords::keys_of(world.host(1).certificate, [] { return 1; }));
        world.host(0).options.wait = world.host(1).options.wait = {};
        world.start(0, 1'000);
        world.start(1, 1'000);
        worker.emplace(world, worker_host, 1, Program::Events{}).serve("render", 1);
        world.run_until(world.now() + seconds(10));
        bring_about(situation);
        world.ask(1 - worker_host, {.name = "services"});
    }

    const router::Router& watcher() const { return *world.host(1 - worker_host).router; }
    const std::string& name() const { return world.host(worker_host).name; }

    void await_route(bool is_there) {
        for (int i = 0; (watcher().gossip().selected(name()) != nullptr) != is_there; ++i) {
            REQUIRE(i < 1'000);
            world.run_until(world.now() + milliseconds(10));
        }
    }

    void bring_about(const std::string& situation) {
        const auto says = [&situation](const char* word) {
            return situation.find(word) != std::string::npos;
        };
        if (says("killed")) {
            world.crash(worker_host, false);
        } else if (says("stops")) {
            world.shut_down(worker_host, seconds(4));
        } else if (says("revoked")) {
            envelope::Revocation revocation{.machine = name(), .issued_until = 1};
            revocation.statement = envelope::revocation_statement(revocation);
            revocation.signature = World::ca_signature;
            REQUIRE(world.host(0).router->revoke(revocation, world.now()));
            world.turn(0);
        } else {
            REQUIRE(says("reachable"));
            return;
        }
        await_route(false);
        if (says("is back")) {
            worker->kill();
            world.run_until(world.now() + seconds(9));
            world.start(worker_host, 2'000);
            await_route(true);
        }
    }

    HostId worker_host;
    Network network = sites_of({{1}});
    World world{network.topology, network.options, 1};
    std::optional<Program> worker;
};

std::vector<std::vector<std::string>> documented_rows() {
    std::ifstream page(std::string(source_root) + "/docs/protocol.md");
    std::vector<std::vector<std::string>> rows;
    bool is_inside = false;
    for (std::string line; std::getline(page, line);) {
        if (!rows.empty() && line.empty()) {
            break;
        }
        is_inside = is_inside || line == "### How long a call waits";
        if (is_inside && line.starts_with("| ")) {
            std::istringstream cells(line.substr(1));
            rows.emplace_back();
            for (std::string cell; std::getline(cells, cell, '|');) {
                rows.back().push_back(cell.substr(1, cell.size() - 2));
            }
        }
    }
    REQUIRE(rows.size() > 10);
    return {rows.begin() + 1, rows.end()};
}

TEST_SUITE("sim.availability") {
    TEST_CASE("calls wait as long as the manual says") {
        const std::map<std::string, Kind> kinds{
            {"message", Kind::envelope},
            {"new connection", Kind::stream},
            {"new job", Kind::new_job},
            {"new job, with `wait: 1m`", Kind::new_job},
            {"queued job", Kind::queued_job},
            {"running job", Kind::running_job},
            {"running job, with `lost_after: 1m`", Kind::running_job}};
        const std::vector<std::string> states{"usable", "awaited", "gone"};
        const std::vector<std::string> reasons{"",           "route search",   "restart",
                                               "outage",     "worker restart", "`wait`",
                                               "congestion", "stopped",        "revoked"};
        std::optional<Pair> pair;
        std::string situation;
        for (const std::vector<std::string>& row : documented_rows()) {
            if (!row[0].empty()) {
                pair.emplace(situation = row[0]);
            }
            INFO(situation, " ", row[1]);
            const Availability& availability = pair->watcher().availability();
            const base::Instant now = pair->world.now();
            const auto option = [&row](const char* name) {
                return seconds(row[1].find(name) != std::string::npos ? 60 : 0);
            };
            const services::Policy policy{.lost_after = option("lost_after")};
            const Availability::Verdict verdict =
                availability.of({"render", pair->name()},
                                {.kind = kinds.at(row[1]),
                                 .since = now,
                                 .timeout = availability.loss_timeout(&policy),
                                 .pool_wait = option("wait")},
                                now);
            CHECK(states.at(static_cast<std::size_t>(verdict.state)) == row[2]);
            if (!verdict.is_gone()) {
                CHECK(std::chrono::round<seconds>(verdict.until - now).count() ==
                      std::stoi(row[3]));
            }
            if (!row[4].empty()) {
                CHECK(reasons.at(static_cast<std::size_t>(verdict.reason)) == row[4]);
            }
        }
    }
}

}  // namespace availability_test
}  // namespace jetway::sim
