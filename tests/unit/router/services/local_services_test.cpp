#include "router/services/local_services.h"

#include <doctest/doctest.h>

using namespace std::chrono_literals;

namespace jetway::services::testing {

namespace {

using Announced = envelope::Health;

constexpr base::Instant begin{1000s};
constexpr std::string_view web_1 = "9p://10.0.0.2:564/srv/web";

envelope::ServiceEntry entry(const std::string& name) {
    return {.name = name, .capabilities = {}, .version = {}};
}

LocalServices deployed(services::Deployment deployment = {}) {
    LocalServices services;
    services.deploy(std::move(deployment), [](std::string_view) { return 0U; });
    return services;
}

// The announced health of each instance of the service.
std::vector<Announced> healths(const LocalServices& services, const std::string& name) {
    std::vector<Announced> found;
    for (const envelope::CatalogService& one : services.catalog()) {
        if (one.service.name == name) {
            found.push_back(one.health);
        }
    }
    return found;
}
using Healths = std::vector<Announced>;

// Clients with empty queues. Records which services were detached from them.
struct Quiet {
    std::vector<std::pair<services::ClientId, std::string>> detached;
    base::Instant last_envelope{};

    LocalServices::RouterActivity activity() {
        LocalServices::RouterActivity activity;
        activity.client = [this](services::ClientId) {
            return LocalServices::Activity{0, last_envelope};
        };
        activity.on_detached = [this](services::ClientId client, const std::string& service) {
            detached.emplace_back(client, service);
        };
        return activity;
    }
};

}  // namespace

TEST_SUITE("services.local_services") {
    TEST_CASE("a listed service with a registered instance isn't announced as detached") {
        LocalServices services = deployed(
            {.services = {{.name = "web", .capabilities = {}, .version = {}}}, .check = {}});
        REQUIRE(services.register_instance({.service = "web", .address = web_1}));
        CHECK(healths(services, "web") == Healths{Announced::unhealthy});
        REQUIRE(services.deregister("web", web_1));
        CHECK(healths(services, "web") == Healths{Announced::detached});
    }

    TEST_CASE("an instance gets the file's values where it names none, also after a reload") {
        ConfiguredService listed{
            .name = "web", .capabilities = {"gpu"}, .version = "v2", .weight = 3};
        listed.check.interval = 7s;
        LocalServices services = deployed({.services = {listed}, .check = {}});
        services.attach(1, {entry("web")}, begin);
        services.attach(2, {{.name = "web", .capabilities = {"tpu"}, .version = "v3"}}, begin);
        REQUIRE(services.register_instance({.service = "web", .address = web_1, .weight = 5}));
        const auto described = [&services] {
            std::string all;
            for (const envelope::CatalogService& one : services.entries("web")) {
                all += one.service.version + " " + std::to_string(one.service.weight) + " " +
                       one.service.capabilities.at(0) + "; ";
            }
            return all;
        };
        CHECK(described() == "v2 3 gpu; v3 3 tpu; v2 5 gpu; ");
        CHECK(services.registrations().find("web", web_1)->check.interval == 7s);

        listed.version = "v4";
        listed.check.interval = 9s;
        services.take_changed_entries();
        services.deploy({.services = {listed}, .check = {}}, [](std::string_view) { return 0U; });
        CHECK(services.take_changed_entries().contains("web"));
        CHECK(described() == "v4 3 gpu; v3 3 tpu; v4 5 gpu; ");
        CHECK(services.registrations().find("web", web_1)->check.interval == 9s);
    }

    TEST_CASE("attached services are announced, and each change is told once, with its cause") {
        LocalServices services = deployed();
        const std::uint64_t before = services.version();
        services.attach(7, {entry("web"), entry("gpu")}, begin);
        services.attach(8, {entry("web")}, begin);
        CHECK(services.version() > before);
        CHECK(healths(services, "web") == Healths{Announced::up, Announced::up});
        services::ServiceChanges changes = services.take_changes();
        REQUIRE(changes.services.size() == 3);
        CHECK(changes.services[0].service == "web");
        CHECK(changes.services[0].client == 7);
        CHECK(changes.services[0].state == services::ServiceState{Announced::up, 1});
        CHECK(changes.services[2].state == services::ServiceState{Announced::up, 2});
        CHECK(services.take_changes().services.empty());
        services.detach_all(7);
        changes = services.take_changes();
        REQUIRE(changes.services.size() == 2);
        CHECK(changes.services[0].service == "gpu");
        CHECK(changes.services[0].cause == ServiceChange::Cause::detach);
        CHECK_FALSE(changes.services[0].state);
        CHECK(changes.services[1].state == services::ServiceState{Announced::up, 1});
    }

    TEST_CASE("a service of the deployment is `detached` until somebody attaches it") {
        services::Deployment deployment;
        deployment.services = {{.name = "web", .capabilities = {}, .version = {}}};
        LocalServices services = deployed(deployment);
        CHECK(healths(services, "web") == Healths{Announced::detached});
        services.attach(7, {entry("web")}, begin);
        CHECK(healths(services, "web") == Healths{Announced::up});
        services.detach(7, {"web"});
        CHECK(healths(services, "web") == Healths{Announced::detached});
    }

    TEST_CASE("commands that were tried on a copy leave no trace") {
        LocalServices services = deployed();
        const std::uint64_t version = services.version();
        LocalServices tried = services;
        CHECK(tried.register_instance({.service = "web", .address = web_1}));
        CHECK(tried.drain("web", 1s, begin));
        CHECK(tried.drain("gpu", 1s, begin).error().code == "no-instance");
        CHECK(tried.take_changes().services.size() == 2);
        CHECK(services.version() == version);
        CHECK(services.take_changes().services.empty());
        CHECK(services.take_changes().reports.empty());
        CHECK(services.names().empty());
    }

    TEST_CASE("probes and an operator decide whether a server with an address is healthy") {
        for (const std::string& address : {std::string(web_1), std::string("tcp://db.lan:5432")}) {
            LocalServices services = deployed();
            REQUIRE(services.register_instance({.service = "web", .address = address}));
            base::Instant now = begin;
            const auto probe = [&](ProbeOutcome outcome) {
                now = std::max(now, services.next_probe());
                const auto probes = services.begin_probes(now);
                REQUIRE(probes.size() == 1);
                CHECK(probes[0].service == "web");
                CHECK(probes[0].address.text() == address);
                services.on_probed({"web", address}, outcome, "a reason", now);
                return healths(services, "web").at(0);
            };
            CHECK(services.next_probe() <= begin);  // at once
            CHECK(probe(ProbeOutcome::answered) == Announced::up);
            CHECK(probe(ProbeOutcome::refused) == Announced::unhealthy);
            CHECK(services.take_changes().reports.back().fields.back().second == "a reason");
            CHECK(probe(ProbeOutcome::answered) == Announced::unhealthy);
            CHECK(probe(ProbeOutcome::answered) == Announced::up);
            CHECK(probe(ProbeOutcome::silent) == Announced::up);
            CHECK(probe(ProbeOutcome::silent) == Announced::up);
            CHECK(probe(ProbeOutcome::silent) == Announced::unhealthy);
            CHECK(services.set_health("web", address, "up"));
            CHECK(healths(services, "web") == Healths{Announced::up});
            CHECK(services.next_probe() <= now);  // which may find it unhealthy again
            CHECK(services.set_health("web", address, "unhealthy"));
            CHECK(probe(ProbeOutcome::answered) == Announced::unhealthy);
            CHECK(services.set_health("web", address, "fine").error().code == "bad-envelope");
            CHECK(services.deregister("web", address));
            CHECK(services.deregister("web", address).error().code == "no-instance");
            CHECK(services.next_probe() == base::never);
        }
    }

    TEST_CASE("a probe without an answer fails, and others may notice a failure, too") {
        LocalServices services = deployed();
        REQUIRE(services.register_instance({.service = "web", .address = web_1}));
        CHECK(services.begin_probes(begin).size() == 1);
        const base::Instant late = begin + services::Check().timeout + 1s;
        CHECK(services.begin_probes(late).size() == 1);  // the next one
        CHECK(services.registrations().find("web", web_1)->reason == "no answer");
        const auto say = [&](ProbeOutcome outcome) {
            services.on_probed({"web", std::string(web_1)}, outcome, "lost it", late);
            return healths(services, "web").at(0);
        };
        CHECK(say(ProbeOutcome::answered) == Announced::up);
        CHECK(say(ProbeOutcome::silent) == Announced::up);
        CHECK(say(ProbeOutcome::silent) == Announced::up);
        CHECK(say(ProbeOutcome::silent) == Announced::unhealthy);
        CHECK(services.catalog()[0].reason == "lost it");
        services.on_probed({"gpu", std::string(web_1)}, ProbeOutcome::refused, "", begin);
    }

    TEST_CASE("an instance with a lease goes when nobody registers it again") {
        LocalServices services = deployed();
        const auto enrol = [&](base::Duration lease) {
            REQUIRE(services.register_instance(
                {.service = "web", .address = web_1, .until = begin + lease}));
        };
        enrol(30s);
        services.begin_probes(begin);
        services.on_probed({"web", std::string(web_1)}, ProbeOutcome::answered, "", begin);
        const std::uint64_t version = services.version();
        services.take_changes();
        enrol(60s);
        CHECK(services.version() == version);  // nothing to announce
        CHECK(services.take_changes().reports.empty());
        services.begin_probes(begin + 59s);
        CHECK(healths(services, "web") == Healths{Announced::up});
        CHECK(services.next_probe() <= begin + 60s);
        services.begin_probes(begin + 60s);
        CHECK(services.names().empty());
        CHECK(services.take_changes().reports.back().event == "lease over");
        enrol(30s);
        CHECK(services.deregister("web", web_1));
        CHECK(services.next_probe() == base::never);
    }

    TEST_CASE("many servers are probed a few at a time") {
        LocalServices services = deployed();
        for (std::size_t i = 0; i < LocalServices::most_probed + 1; ++i) {
            const std::string address = "tcp://db.lan:" + std::to_string(i + 1);
            REQUIRE(services.register_instance({.service = "db", .address = address}));
        }
        const auto first = services.begin_probes(begin);
        CHECK(first.size() == LocalServices::most_probed);
        CHECK(services.begin_probes(begin).empty());
        CHECK(services.next_probe() == begin + services::Check().timeout + 1s);
        services.on_probed({"db", first[0].address.text()}, ProbeOutcome::answered, "", begin);
        CHECK(services.next_probe() <= begin);
        CHECK(services.begin_probes(begin).size() == 1);
    }

    TEST_CASE("only names that the deployment allows can be registered or get a policy") {
        services::Deployment deployment;
        deployment.allowed.emplace().insert("web");
        deployment.most = 1;
        LocalServices services = deployed(deployment);
        CHECK(services.register_instance({.service = "gpu", .address = web_1}).error().code ==
              "forbidden");
        CHECK(services.set_policy("gpu", "random", std::nullopt).error().code == "forbidden");
        CHECK(services.register_instance({.service = "web", .address = web_1}));
        CHECK(services.register_instance({.service = "web", .address = "tcp://10.0.0.3:564"})
                  .error()
                  .code == "overloaded");
    }

    TEST_CASE("a new policy gets a revision above the one that the mesh has") {
        LocalServices services = deployed();
        const services::Policy random = *services::parse_policy("random");
        const std::uint64_t version = services.version();
        CHECK(services.set_policy("web", "random", {{random, 4}}));
        CHECK(services.version() == version);  // the policy is the same
        CHECK(services.set_policy("web", "weighted", {{random, 4}}));
        REQUIRE(services.catalog().size() == 1);
        CHECK(services.catalog()[0].policy == "weighted");
        CHECK(services.catalog()[0].policy_revision == 5);
        CHECK(services.set_policy("web", "nearest", {{random, 4}}));  // the mesh still has 4
        CHECK(services.catalog()[0].policy_revision == 6);
        CHECK(services.merge_policy({"web", 7, "other", "random"}));
        CHECK(services.catalog().empty());
    }

    TEST_CASE("a policy is announced with its service, or alone if the service isn't here") {
        LocalServices services = deployed();
        services.attach(7, {entry("web")}, begin);
        CHECK(services.set_policy("web", "random", std::nullopt));
        CHECK(services.set_policy("gpu", "random", std::nullopt));
        const std::vector<envelope::CatalogService> catalog = services.catalog();
        REQUIRE(catalog.size() == 2);
        CHECK(catalog[0].service.name == "gpu");
        CHECK(catalog[0].health == Announced::detached);
        CHECK(catalog[0].policy_revision == 1);
        CHECK(catalog[1].policy == "random");
        CHECK(catalog[1].health == Announced::up);
    }

    TEST_CASE("it says which services have other entries than before") {
        using Names = std::set<std::string>;
        services::Deployment deployment;
        deployment.services = {{.name = "web", .capabilities = {}, .version = {}}};
        LocalServices services = deployed(deployment);
        CHECK(services.take_changed_entries() == Names{"web"});
        services.attach(7, {entry("gpu"), entry("db")}, begin);
        CHECK(services.take_changed_entries() == Names{"db", "gpu"});
        CHECK(services.set_policy("far", "random", std::nullopt));
        CHECK(services.register_instance({.service = "files", .address = web_1}));
        CHECK(services.take_changed_entries() == Names{"far", "files"});
        services.drain_all(1s, false, begin);
        CHECK(services.take_changed_entries() == Names{"db", "files", "gpu"});
        CHECK(services.clear_decisions("far", begin));
        services.detach_all(7);
        CHECK(services.take_changed_entries() == Names{"db", "far", "gpu"});
        services.deploy({}, [](std::string_view) { return 0U; });
        CHECK(services.take_changed_entries() == Names{"web"});
    }

    TEST_CASE("a drained service is detached once its clients are quiet") {
        LocalServices services = deployed();
        services.attach(7, {entry("web")}, begin);
        Quiet quiet{.detached = {}, .last_envelope = begin + 500ms};
        CHECK(services.drain("web", 1s, begin));
        CHECK(healths(services, "web") == Healths{Announced::draining});
        CHECK(services.next_drain_check() == begin);
        services.check_drains(quiet.activity(), begin + 1s);
        CHECK(quiet.detached.empty());
        CHECK(services.next_drain_check() == begin + 1100ms);
        services.check_drains(quiet.activity(), begin + 1500ms);
        REQUIRE(quiet.detached.size() == 1);
        CHECK(quiet.detached[0].second == "web");
        CHECK(healths(services, "web").empty());
        CHECK(services.next_drain_check() == base::never);
    }

    TEST_CASE("draining all ends when transit is quiet, and `ending` leaves services attached") {
        LocalServices services = deployed();
        services.attach(7, {entry("web")}, begin);
        Quiet quiet;
        services.drain_all(1s, true, begin);
        LocalServices::RouterActivity activity = quiet.activity();
        activity.has_neighbours = true;
        activity.last_transit = begin + 1s;
        services.check_drains(activity, begin + 1s);
        CHECK_FALSE(services.drains().all()->done);
        services.check_drains(activity, begin + 2s);
        CHECK(services.drains().all()->done);
        CHECK(quiet.detached.empty());
        CHECK(services.undrain_all(begin + 3s));
        CHECK(healths(services, "web") == Healths{Announced::up});
        CHECK(services.undrain_all(begin + 3s).error().code == "no-instance");
    }

    TEST_CASE("a client that leaves three PINGs unanswered is unhealthy until it answers two") {
        LocalServices services = deployed();
        services.attach(7, {entry("web")}, begin);
        const auto probe = [&](ProbeOutcome outcome) {
            const base::Instant now = services.prober().next_deadline();
            REQUIRE_FALSE(services.prober().due(now)->begun);
            services.begin_probe(7, now);
            CHECK(services.prober().due(services.prober().next_deadline())->begun == now);
            services.end_probe(7, outcome, now);
        };
        CHECK(services.prober().next_deadline() == begin + 5s);
        probe(ProbeOutcome::silent);
        probe(ProbeOutcome::silent);
        CHECK(healths(services, "web") == Healths{Announced::up});
        probe(ProbeOutcome::silent);
        CHECK(healths(services, "web") == Healths{Announced::unhealthy});
        services.attach(7, {entry("gpu")}, begin);
        CHECK(healths(services, "gpu") == Healths{Announced::unhealthy});
        probe(ProbeOutcome::excused);  // doesn't count as an answer
        probe(ProbeOutcome::answered);
        CHECK_FALSE(services.attachments().healthy(7));
        probe(ProbeOutcome::answered);
        CHECK(healths(services, "web") == Healths{Announced::up});
        services.detach_all(7);
        CHECK(services.prober().next_deadline() == base::never);
    }

    TEST_CASE("an instance with a role is up only after a check has found it to be the primary") {
        const std::string address = "tcp://127.0.0.1:6379";
        LocalServices services = deployed();
        base::Instant now = begin;
        const auto health = [&] { return healths(services, "db").at(0); };
        const auto after_check = [&](ProbeOutcome outcome) {
            now = std::max(now, services.next_probe());
            REQUIRE(services.begin_probes(now).size() == 1);
            services.on_probed({"db", address}, outcome, {}, now);
            return health();
        };
        REQUIRE(services.register_instance({.service = "db", .address = address}));
        CHECK(after_check(ProbeOutcome::answered) == Announced::up);
        REQUIRE(
            services.register_instance({.service = "db", .address = address, .check = "redis"}));
        CHECK(health() == Announced::unhealthy);
        REQUIRE(services.set_health("db", address, "up"));
        CHECK(health() == Announced::unhealthy);
        CHECK(after_check(ProbeOutcome::standby) == Announced::standby);
        CHECK(after_check(ProbeOutcome::primary) == Announced::up);
        SUBCASE("a demotion outlasts a drain, and an operator can't override it") {
            REQUIRE(services.drain("db", 1s, now));
            CHECK(after_check(ProbeOutcome::standby) == Announced::draining);
            REQUIRE(services.undrain("db", now));
            REQUIRE(services.set_health("db", address, "up"));
        }
        SUBCASE("a failed primary returns as a standby") {
            CHECK(after_check(ProbeOutcome::refused) == Announced::unhealthy);
            CHECK(after_check(ProbeOutcome::standby) == Announced::unhealthy);
            after_check(ProbeOutcome::standby);
        }
        SUBCASE("a restarted router asks again") {
            const Decisions stored = services.decisions();
            services = deployed();
            services.restore(stored, now);
            CHECK(health() == Announced::unhealthy);
            after_check(ProbeOutcome::standby);
        }
        CHECK(health() == Announced::standby);
    }
}

}  // namespace jetway::services::testing
