// Registered instances, and who may register them.
#include "tests/unit/router/enrolled.h"

namespace jetway::router::testing {

namespace {

using Json = nlohmann::json;

// The service's entries in all catalogs that the router at `at` knows.
std::vector<envelope::CatalogService> entries(Mesh& mesh, const std::string& at,
                                              const std::string& service = "web") {
    std::vector<envelope::CatalogService> found;
    for (const auto& view : mesh[at].gossip().machines()) {
        if (view.catalog != nullptr) {
            for (const envelope::CatalogService& entry : view.catalog->services) {
                if (entry.service.name == service) {
                    found.push_back(entry);
                }
            }
        }
    }
    return found;
}

std::string health(Mesh& mesh, const std::string& at, const std::string& address) {
    for (const envelope::CatalogService& entry : entries(mesh, at)) {
        if (entry.address == address) {
            return std::string(envelope::health_name(entry.health));
        }
    }
    return "none";
}

}  // namespace

TEST_SUITE("router.registering") {
    TEST_CASE("what is registered at one router is in every router's catalog, until it is not") {
        Mesh mesh;
        line(mesh);
        ControlRequest request = asking(
            "register",
            {{"service", "web"}, {"address", "9p://10.0.0.2:564/srv/web/"}, {"version", "v2"}});
        request.numbers["weight"] = 3;
        const Json answer = ask(mesh, "a", request);
        CHECK(answer["schema"] == "jetway.registration/1");
        CHECK(answer["address"] == web_1);
        CHECK(answer["registered"] == true);
        enrol(mesh, "a", web_2);
        const auto seen = entries(mesh, "c");
        REQUIRE(seen.size() == 2);
        CHECK(seen[0].address == web_1);
        CHECK(seen[0].health == envelope::Health::up);
        CHECK(seen[0].service.weight == 3);
        CHECK(seen[0].service.version == "v2");
        CHECK(seen[0].instance > 0);
        CHECK(seen[1].address == web_2);
        CHECK(seen[1].instance != seen[0].instance);
        const Json gone =
            ask(mesh, "a", asking("deregister", {{"service", "web"}, {"address", web_1}}));
        CHECK(gone["registered"] == false);
        CHECK(entries(mesh, "c").size() == 1);
        mesh.kill("a");
        mesh.wait(seconds(16));
        CHECK(entries(mesh, "c").empty());
    }

    TEST_CASE("registering the same again replaces its metadata and keeps its number") {
        Mesh mesh;
        line(mesh);
        enrol(mesh, "a", web_1);
        const std::uint64_t number = entries(mesh, "c").at(0).instance;
        ControlRequest again =
            asking("register", {{"service", "web"}, {"address", web_1}, {"version", "v3"}});
        again.numbers["weight"] = 9;
        ask(mesh, "a", again);
        const auto seen = entries(mesh, "c");
        REQUIRE(seen.size() == 1);
        CHECK(seen[0].instance == number);
        CHECK(seen[0].service.weight == 9);
        CHECK(seen[0].service.version == "v3");
    }

    TEST_CASE("what can't be registered is refused in words, and changes nothing") {
        Mesh mesh;
        line(mesh, [](Options& options) { options.terminal.services = 2; });
        const auto refusal = [&](const std::string& service, const std::string& address) {
            return ask(mesh, "a", asking("register", {{"service", service}, {"address", address}}));
        };
        for (const std::string name : {"route", "router", "echo", "client-1"}) {
            CHECK(refusal(name, web_1)["code"] == "forbidden");
            CHECK(refusal(name, web_1)["detail"].get<std::string>().find("reserved") !=
                  std::string::npos);
        }
        CHECK(refusal("", web_1)["code"] == "bad-envelope");
        CHECK(refusal("a b", web_1)["code"] == "bad-envelope");
        CHECK(refusal("web", "")["code"] == "bad-envelope");
        CHECK(refusal("web", "/run/web")["detail"].get<std::string>().find("scheme") !=
              std::string::npos);
        ControlRequest heavy = asking("register", {{"service", "web"}, {"address", web_1}});
        heavy.numbers["weight"] = 65'536;
        CHECK(ask(mesh, "a", heavy)["code"] == "bad-envelope");
        heavy.numbers["weight"] = 0;
        CHECK(ask(mesh, "a", heavy)["code"] == "bad-envelope");
        CHECK(entries(mesh, "c").empty());
        enrol(mesh, "a", web_1);
        enrol(mesh, "a", web_2);
        CHECK(enrol(mesh, "a", "tcp://10.0.0.4:5432")["code"] == "overloaded");
        CHECK(enrol(mesh, "a", web_2)["registered"] == true);
        CHECK(entries(mesh, "c").size() == 2);
    }

    TEST_CASE("what isn't registered here can be neither deregistered nor judged") {
        Mesh mesh;
        line(mesh);
        enrol(mesh, "a", web_1);
        for (const std::string name : {"deregister", "health"}) {
            const Json answer =
                ask(mesh, "b", asking(name, {{"service", "web"}, {"address", web_1}}));
            CHECK(answer["code"] == "no-instance");
        }
        CHECK(ask(mesh, "a",
                  asking("health",
                         {{"service", "web"}, {"address", web_1}, {"health", "fine"}}))["code"] ==
              "bad-envelope");
    }

    TEST_CASE("only who may change the router may register, set health or a policy") {
        Mesh mesh;
        line(mesh);
        Arrival somebody = root();
        somebody.user->uid = 1000;
        somebody.user->gid = 1000;
        Arrival by_tcp{.by = Entry::local_listener, .peer_address = "127.0.0.1:5"};
        Arrival itself = by_tcp;
        itself.in_process = true;
        enrol(mesh, "a", web_2);
        const std::vector<ControlRequest> changes = {
            asking("register", {{"service", "web"}, {"address", web_1}}),
            asking("deregister", {{"service", "web"}, {"address", web_2}}),
            asking("health", {{"service", "web"}, {"address", web_2}, {"health", "unhealthy"}}),
            asking("policy", {{"service", "web"}, {"policy", "random"}}),
            asking("undrain", {{"service", "web"}}),
        };
        for (const Arrival& who : {somebody, by_tcp}) {
            for (const ControlRequest& change : changes) {
                INFO(change.name);
                CHECK(ask(mesh, "a", change, who)["code"] == "forbidden");
            }
            CHECK(ask(mesh, "a", asking("policy", {}), who)["schema"] == "jetway.policy/1");
            CHECK(ask(mesh, "a", asking("services", {}), who)["schema"] == "jetway.services/1");
        }
        CHECK(entries(mesh, "c").size() == 1);
        CHECK(health(mesh, "c", web_2) == "up");
        CHECK(ask(mesh, "a", changes[0], itself)["registered"] == true);
        CHECK(ask(mesh, "a", asking("ping", {}))["code"] == "bad-envelope");
    }

    TEST_CASE("a service may be registered only at a machine that the deployment gives it") {
        Mesh mesh;
        line(mesh, [](Options& options) {
            options.strict_services = std::make_shared<const gossip::ServiceLists>(
                gossip::ServiceLists{{"a", {"other"}}});
        });
        CHECK(enrol(mesh, "a", web_1)["code"] == "forbidden");
        CHECK(ask(mesh, "a",
                  asking("register", {{"service", "other"}, {"address", web_1}}))["registered"] ==
              true);
    }

    TEST_CASE("who subscribes to a service hears when its instances change") {
        Mesh mesh;
        line(mesh);
        enrol(mesh, "c", web_1);
        mesh.wait(milliseconds(50));
        Peer& asker = mesh.service("a");
        mesh.run();
        const auto post = [&](std::uint64_t after) {
            asker.post(
                "router@a",
                request("subscribe", {{"service", "web"}, {"after", after}, {"waitMs", 5'000}}));
            mesh.run();
        };
        post(0);
        const Json first = asker.only().json();
        REQUIRE(first["instances"].size() == 1);
        CHECK(first["instances"][0]["address"] == web_1);
        CHECK(first["instances"][0]["machineId"] == "c");
        post(first["revision"]);
        ask(mesh, "c", asking("drain", {{"service", "other"}}));
        mesh.service("b", {"other"});
        mesh.wait(seconds(1));
        CHECK(asker.envelopes().empty());
        ask(mesh, "c", asking("drain", {{"service", "web"}}));
        mesh.wait(milliseconds(50));
        const Json second = asker.only().json();
        CHECK(second["instances"].empty());
        post(second["revision"]);
        mesh.wait(milliseconds(4'900));
        CHECK(asker.envelopes().empty());
        mesh.wait(milliseconds(200));
        CHECK(asker.only().json()["revision"] == second["revision"]);
        CHECK(ask(mesh, "a", asking("lookup", {{"service", "web"}}))["instances"].empty());
        CHECK(ask(mesh, "a", asking("lookup", {{"service", "a b"}}))["code"] == "bad-envelope");
    }

    TEST_CASE("probes and an operator say whether an instance is well") {
        for (const std::string& address : {web_1, std::string("tcp://127.0.0.1:5432")}) {
            Mesh mesh;
            line(mesh);
            mesh.dead = {address};
            enrol(mesh, "a", address);
            mesh.wait(seconds(1));
            CHECK(health(mesh, "c", address) == "unhealthy");
            mesh.dead = {};
            mesh.wait(seconds(10));
            CHECK(health(mesh, "c", address) == "up");
            const auto say = [&](const std::string& word) {
                ask(mesh, "a",
                    asking("health", {{"service", "web"}, {"address", address}, {"health", word}}));
            };
            say("unhealthy");
            mesh.wait(seconds(10));
            CHECK(health(mesh, "c", address) == "unhealthy");
            say("up");
            CHECK(health(mesh, "c", address) == "up");
            mesh.dead = {address};
            mesh.wait(seconds(35));
            CHECK(health(mesh, "c", address) == "unhealthy");
            say("up");
            mesh.wait(seconds(1));
            CHECK(health(mesh, "c", address) == "unhealthy");
        }
    }

    TEST_CASE("a drained instance stays listed as draining until that is undone") {
        Mesh mesh;
        line(mesh);
        enrol(mesh, "a", web_1);
        ask(mesh, "a", asking("drain", {{"service", "web"}}));
        CHECK(health(mesh, "c", web_1) == "draining");
        mesh.wait(seconds(5));
        CHECK(health(mesh, "c", web_1) == "draining");
        CHECK_FALSE(ask(mesh, "a", asking("undrain", {{"service", "web"}})).contains("code"));
        CHECK(health(mesh, "c", web_1) == "up");
        CHECK(ask(mesh, "a", asking("undrain", {{"service", "web"}}))["code"] == "no-instance");
        CHECK(ask(mesh, "a", asking("undrain", {}))["code"] == "bad-envelope");
        ask(mesh, "a", asking("drain", {{"service", "web"}}));
        mesh.wait(seconds(5));
        enrol(mesh, "a", web_1);
        CHECK(health(mesh, "c", web_1) == "up");
    }

    TEST_CASE("all of a router's instances drain with it") {
        Mesh mesh;
        line(mesh);
        enrol(mesh, "a", web_1);
        ControlRequest all = asking("drain", {});
        all.flags["all"] = true;
        ask(mesh, "a", all);
        enrol(mesh, "a", web_2);
        CHECK(health(mesh, "c", web_1) == "draining");
        CHECK(health(mesh, "c", web_2) == "draining");
        all.name = "undrain";
        ask(mesh, "a", all);
        CHECK(health(mesh, "c", web_1) == "up");
        CHECK(health(mesh, "c", web_2) == "up");
    }

    TEST_CASE("an envelope for a service with addresses is refused, with what to do instead") {
        const std::map<std::string, std::string> instead = {
            {web_1, "`jetway 9p ls /svc/web`"}, {"tcp://127.0.0.1:5432", "`jetway connect web`"}};
        for (const auto& [address, command] : instead) {
            Mesh mesh;
            line(mesh);
            enrol(mesh, "a", address);
            for (const std::string at : {"a", "c"}) {
                for (const std::string to : {"web", "web@a", "web@*"}) {
                    INFO(to, " from ", at);
                    Peer& asker = mesh.service(at);
                    asker.send(to);
                    mesh.wait(milliseconds(50));
                    const std::vector<Got> got = asker.envelopes();
                    REQUIRE(got.size() == 1);
                    CHECK(got[0].error().code == "no-instance");
                    CHECK(got[0].error().message.find(command) != std::string::npos);
                }
            }
        }
        Mesh mesh;
        line(mesh);
        enrol(mesh, "a", web_1);
        Peer& server = mesh.service("b", {"web"});
        Peer& asker = mesh.service("c");
        mesh.wait(milliseconds(50));
        for (int i = 0; i < 4; ++i) {
            asker.send("web");
        }
        mesh.wait(milliseconds(50));
        CHECK(server.envelopes().size() == 4);
    }

    TEST_CASE("the deployment's addresses are there from the start, and follow a reload") {
        const auto with = [](const std::vector<std::string>& addresses, std::uint32_t weight) {
            ConfiguredService service{.name = "web", .capabilities = {}, .version = {}};
            service.weight = weight;
            for (const std::string& address : addresses) {
                service.addresses.push_back(*envelope::parse_instance_address(address));
            }
            return service;
        };
        Mesh mesh;
        line(mesh, [&](Options& options) { options.services = {with({web_1}, 1)}; });
        REQUIRE(entries(mesh, "c").size() == 1);
        CHECK(health(mesh, "c", web_1) == "up");
        const std::uint64_t number = entries(mesh, "c")[0].instance;
        enrol(mesh, "a", "tcp://10.0.0.9:5432");
        const auto reload = [&](const ConfiguredService& service) {
            Options options = mesh["a"].options();
            options.services = {service};
            mesh["a"].reconfigure(options, mesh.now);
            mesh["a"].end_turn(mesh.now);
            mesh.wait(milliseconds(50));
        };
        reload(with({web_1, web_2}, 4));
        const auto seen = entries(mesh, "c");
        REQUIRE(seen.size() == 3);
        CHECK(seen[0].instance == number);
        CHECK(seen[0].service.weight == 4);
        CHECK(health(mesh, "c", web_2) == "up");
        reload(with({web_2}, 4));
        CHECK(health(mesh, "c", web_1) == "none");
        CHECK(health(mesh, "c", "tcp://10.0.0.9:5432") == "up");
        ask(mesh, "a", asking("deregister", {{"service", "web"}, {"address", web_2}}));
        reload(with({web_2}, 4));
        CHECK(health(mesh, "c", web_2) == "none");
    }

    TEST_CASE("of several commands, all are carried out or none leaves a trace") {
        Mesh mesh;
        line(mesh);
        mesh["a"].end_turn(mesh.now);
        const std::uint64_t changes = mesh["a"].history().recorded();
        const std::uint64_t events = mesh["a"].events().newest();
        const ControlRequest web = asking("register", {{"service", "web"}, {"address", web_1}});
        const ControlRequest policy = asking("policy", {{"service", "web"}, {"policy", "random"}});
        const auto command = [&](const std::vector<ControlRequest>& requests) {
            const base::Result<void> done = mesh["a"].ask_all(requests, root(), mesh.now);
            mesh["a"].end_turn(mesh.now);
            return done;
        };
        const base::Result<void> refused =
            command({web, asking("drain", {{"service", "gpu"}, {"address", web_1}})});
        REQUIRE_FALSE(refused);
        CHECK(refused.error().code == "no-instance");
        CHECK(refused.error().detail.find("command 2 of 2") == 0);
        CHECK(mesh["a"].history().recorded() == changes);
        CHECK(mesh["a"].events().newest() == events);
        CHECK(entries(mesh, "a").empty());
        CHECK(command({web, policy}));
        mesh.wait(milliseconds(50));
        CHECK(mesh["a"].history().recorded() == changes + 2);  // it is registered, then checked
        CHECK(health(mesh, "c", web_1) == "up");
        CHECK(policy_at(mesh, "c", "web") == "random");
    }

    TEST_CASE("registrations are remembered in the history") {
        Mesh mesh;
        line(mesh);
        enrol(mesh, "a", web_1);
        ControlRequest request = asking("history", {{"of", "web"}});
        CHECK(ask(mesh, "a", request).dump().find("\"registration\"") != std::string::npos);
    }

    TEST_CASE("the requests change another machine's router only as drain may") {
        Mesh mesh;
        line(mesh);
        Peer& asker = operator_at(mesh, "b");
        const Bytes asked = request("register", {{"service", "web"}, {"address", web_1}});
        asker.post("router@a", asked);
        CHECK(asker.error() == "forbidden");
        CHECK(entries(mesh, "c").empty());
        CHECK(asker.ask("router", asked).json()["registered"] == true);
        CHECK(entries(mesh, "c").size() == 1);
    }
}

}  // namespace jetway::router::testing
