// The instance that a byte stream goes to.
#include "tests/unit/router/enrolled.h"

namespace jetway::router::testing {

namespace {

using Json = nlohmann::json;

const std::string here = "tcp://127.0.0.1:5432";

// ThreeHosts routers in a line. Each has registered a server of its own as an instance of `web`.
struct ThreeHosts {
    explicit ThreeHosts(const std::string& policy = "nearest") {
        line(mesh);
        for (const std::string at : {"a", "b", "c"}) {
            ControlRequest request = asking("register", {{"service", "web"}, {"address", here}});
            request.numbers["weight"] = at == "c" ? 6 : 1;
            REQUIRE(ask(mesh, at, request)["registered"] == true);
        }
        set(policy);
    }
    void set(const std::string& policy) {
        ask(mesh, "b", asking("policy", {{"service", "web"}, {"policy", policy}}));
        REQUIRE(policy_at(mesh, "a", "web") == policy);
    }
    // The machine that is chosen at a, or the code of the refusal.
    std::string chosen(const std::string& destination = "web", const std::string& asker = {}) {
        const auto instance = mesh["a"].choose_instance(destination, asker);
        return instance ? instance->machine : instance.error().code;
    }
    std::map<std::string, int> shares(int times) {
        std::map<std::string, int> counts;
        for (int i = 0; i < times; ++i) {
            ++counts[chosen("web", std::to_string(i))];
        }
        return counts;
    }

    Mesh mesh;
};

using Shares = std::map<std::string, int>;

}  // namespace

TEST_SUITE("router.choosing") {
    TEST_CASE("the answer names the machine, the instance and its address") {
        ThreeHosts three;
        enrol(three.mesh, "c", "unix:///run/db.sock");
        std::map<std::string, std::uint64_t> numbers;  // by address
        for (int i = 0; i < 4; ++i) {
            const auto chosen = three.mesh["a"].choose_instance("web@c", "me");
            REQUIRE(chosen);
            CHECK(chosen->machine == "c");
            numbers[chosen->address.text()] = chosen->number;
        }
        REQUIRE(numbers.size() == 2);
        CHECK(numbers[here] != numbers["unix:///run/db.sock"]);
    }

    TEST_CASE("the service's policy chooses") {
        ThreeHosts three;
        CHECK(three.shares(10) == Shares{{"a", 10}});
        three.set("round-robin");
        CHECK(three.shares(30) == Shares{{"a", 10}, {"b", 10}, {"c", 10}});
        three.set("weighted");
        CHECK(three.shares(80) == Shares{{"a", 10}, {"b", 10}, {"c", 60}});
        three.set("random");
        CHECK(three.shares(100).size() == 3);
        three.set("sticky source");
        CHECK(three.shares(100).size() == 3);
        for (const std::string asker : {"ann", "bob", "cid"}) {
            const std::string first = three.chosen("web", asker);
            for (int i = 0; i < 5; ++i) {
                CHECK(three.chosen("web", asker) == first);
            }
        }
    }

    TEST_CASE("fastest goes where connections are answered soonest, and tries the others again") {
        ThreeHosts three("fastest");
        const std::map<std::string, base::Duration> takes = {
            {"a", milliseconds(50)}, {"b", milliseconds(5)}, {"c", milliseconds(20)}};
        Shares shares;
        for (int i = 0; i < 100; ++i) {
            const auto chosen = three.mesh["a"].choose_instance("web", {});
            REQUIRE(chosen);
            ++shares[chosen->machine];
            const base::Instant since = three.mesh.now;
            three.mesh.wait(takes.at(chosen->machine));
            three.mesh["a"]
                .stream_ends(three.mesh.now)
                .choice()
                .on_outcome("web", chosen->id, "me", true, since, three.mesh.now);
        }
        CHECK(shares["b"] >= 90);
        CHECK(shares.size() == 3);
        three.mesh.wait(seconds(60));
        CHECK(three.chosen() != "none");
    }

    TEST_CASE("least-conn counts the streams that are open") {
        ThreeHosts three("least-conn");
        std::vector<Router::ChosenInstance> open;
        for (int i = 0; i < 6; ++i) {
            open.push_back(*three.mesh["a"].choose_instance("web", {}));
        }
        std::erase_if(open, [](const auto& one) { return one.machine == "b"; });
        CHECK(open.size() == 4);
        for (int i = 0; i < 2; ++i) {
            open.push_back(*three.mesh["a"].choose_instance("web", {}));
            CHECK(open.back().machine == "b");
        }
    }

    TEST_CASE("the versions share the callers, and a caller stays with its version") {
        ThreeHosts three("round-robin");
        for (const std::string at : {"a", "b", "c"}) {
            ControlRequest request = asking("register", {{"service", "web"}, {"address", here}});
            request.texts["version"] = at == "c" ? "v2" : "v1";
            REQUIRE(ask(three.mesh, at, request)["registered"] == true);
        }
        three.set("round-robin split=v1:80,v2:20");
        const int of_v2 = three.shares(1'000)["c"];
        CHECK(of_v2 > 150);
        CHECK(of_v2 < 250);
        std::set<std::string> used;
        for (int i = 0; i < 10; ++i) {
            used.insert(three.chosen("web", "ann"));
        }
        CHECK((used == std::set<std::string>{"a", "b"} || used == std::set<std::string>{"c"}));
        const Json other = ask(three.mesh, "a", asking("explain", {{"destination", "web"}}));
        CHECK(row(other["candidates"], "machineId", "c")["reason"] == "another version");
        three.set("round-robin split=v2:100");
        CHECK(three.shares(10) == Shares{{"c", 10}});
        three.set("round-robin split=v1:1,v2:9999");
        ask(three.mesh, "c", asking("drain", {{"service", "web"}}));
        CHECK(three.shares(10) == Shares{{"a", 5}, {"b", 5}});  // those with a share take over
    }

    TEST_CASE("an instance that refuses connections is left out until one succeeds") {
        ThreeHosts three("nearest breaker=errors:2,interval:10s,eject:30s,max_ejected:50%");
        const auto connect = [&](const std::string& asker, bool good) {
            const auto chosen = three.mesh["a"].choose_instance("web", asker);
            REQUIRE(chosen);
            three.mesh["a"]
                .stream_ends(three.mesh.now)
                .choice()
                .on_outcome("web", chosen->id, asker, good, three.mesh.now, three.mesh.now);
            return chosen->machine;
        };
        CHECK(connect("ann", false) == "a");
        CHECK(connect("bob", false) == "a");
        CHECK(connect("bob", true) == "b");
        const Json explained = ask(three.mesh, "a", asking("explain", {{"destination", "web"}}));
        CHECK(row(explained["candidates"], "machineId", "a")["reason"] == "its breaker is open");
        three.mesh.wait(seconds(31));
        CHECK(connect("ann", true) == "a");  // half-open: one may try
        CHECK(connect("ann", true) == "a");
    }

    TEST_CASE("a refused connection goes to other instances, as often as the policy says") {
        ThreeHosts three("nearest");
        std::vector<std::uint64_t> tried;
        std::string machines;
        while (const auto chosen = three.mesh["a"].choose_instance("web", {}, tried)) {
            machines += chosen->machine;
            tried.push_back(chosen->id);
        }
        CHECK(machines == "abc");
        three.set("nearest retry=attempts:1,budget:20%");
        tried.resize(1);
        CHECK_FALSE(three.mesh["a"].choose_instance("web", {}, tried));
        three.set("nearest retry=attempts:2,budget:10%");
        int retried = 0;
        for (int i = 0; i < 1'000; ++i) {
            three.chosen();
            retried += three.mesh["a"].choose_instance("web", {}, tried) ? 1 : 0;
        }
        CHECK(retried >= 100);  // 10 %, and ten that may come at once
        CHECK(retried <= 110);
    }

    TEST_CASE("an instance that is unhealthy, draining or out of reach isn't chosen") {
        ThreeHosts three("round-robin");
        ask(three.mesh, "a",
            asking("health", {{"service", "web"}, {"address", here}, {"health", "unhealthy"}}));
        CHECK(three.shares(10) == Shares{{"b", 5}, {"c", 5}});
        ask(three.mesh, "b", asking("drain", {{"service", "web"}}));
        CHECK(three.shares(10) == Shares{{"c", 10}});
        CHECK(three.chosen("web@b") == "no-instance");
        three.mesh.kill("c");
        three.mesh.wait(seconds(5));
        CHECK(three.chosen() == "no-instance");
        CHECK(three.chosen("web@c") == "no-route");
    }

    TEST_CASE("a refusal has the code and the words that envelopes get") {
        Mesh mesh;
        line(mesh);
        mesh.service("b", {"gpu"});
        enrol(mesh, "b", web_1);
        const auto refusal = [&](const std::string& destination) {
            const auto chosen = mesh["a"].choose_instance(destination, {});
            REQUIRE_FALSE(chosen);
            return chosen.error().code + ": " + chosen.error().detail;
        };
        CHECK(refusal("db") == "no-route: no machine that can be reached lists this service");
        CHECK(refusal("gpu@a") == "no-route: that machine does not list this service");
        CHECK(refusal("gpu@d") == "no-route: the machine can't be reached");
        CHECK(refusal("gpu") ==
              "no-instance: the service takes envelopes, not connections: use `jetway request`");
        CHECK(refusal("web").starts_with("no-instance: the service is a 9P file server"));
        for (const std::string bad : {"", "db@", "db@*", "a b"}) {
            CHECK(refusal(bad).starts_with("bad-envelope: "));
        }
    }

    TEST_CASE("`explain` shows where connections go") {
        ThreeHosts three;
        const auto explain = [&](const std::string& destination) {
            return ask(three.mesh, "a", asking("explain", {{"destination", destination}}));
        };
        const Json near = explain("web");
        CHECK(near["outcome"] == "connected");
        CHECK(near["boundTo"] == "a");
        CHECK(near["address"] == here);
        CHECK(row(near["candidates"], "machineId", "a")["reason"] == "here");
        CHECK(row(near["candidates"], "machineId", "b")["reason"] == "farther");
        const Json far = explain("web@c");
        CHECK(far["boundTo"] == "c");
        CHECK(far["terminal"] == "to-b");
        CHECK(row(far["candidates"], "machineId", "c")["chosen"] == true);
        three.set("least-conn");
        CHECK(explain("web")["outcome"] == "connected");
        CHECK(explain("web@d")["code"] == "no-route");

        three.mesh.service("b", {"web"});  // from now on it takes envelopes, too
        three.mesh.wait(milliseconds(50));
        const Json mixed = explain("web");
        CHECK(mixed["outcome"] == "forwarded");
        CHECK(row(mixed["candidates"], "machineId", "a")["reason"] == "takes no envelopes");
    }
}

}  // namespace jetway::router::testing
