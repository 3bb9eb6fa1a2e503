// Control requests, sent to router@machine.
#include <nlohmann/json.hpp>

#include "tests/unit/router/asking.h"

namespace jetway::router::testing {

TEST_SUITE("router.control") {
    TEST_CASE("every verb answers its schema and its machine, here and from another machine") {
        Mesh mesh;
        mesh.add("a", {"b", "z"});
        mesh.add("b");
        mesh.service("b", {"gpu"});
        mesh.wait(milliseconds(100));
        Peer& asker = mesh.service("a");
        for (const std::string machine : {"a", "b"}) {
            for (const std::string verb :
                 {"status", "routes", "services", "terminals", "neighbours"}) {
                CAPTURE(verb);
                const Got got = asker.ask("router@" + machine, request(verb));
                CHECK(got.source() == "router@" + machine);
                const envelope::EnvelopeView view = got.view();
                CHECK(Bytes(view.in_reply_to.begin(), view.in_reply_to.end()) == number(3));
                const nlohmann::json answer = got.json();
                CHECK(answer["schema"] == "jetway." + verb + "/1");
                CHECK(answer["machineId"] == machine);
            }
        }
        const nlohmann::json routes = asker.ask("router", request("routes")).json()["routes"];
        REQUIRE(routes.size() == 1);
        CHECK(routes[0]["service"] == "gpu");
        CHECK(routes[0]["machineId"] == "b");
        CHECK(routes[0]["hops"] == 1);
        CHECK(routes[0]["state"] == "selected");
        CHECK(routes[0]["health"] == "up");
        const nlohmann::json near = asker.ask("router", request("neighbours")).json()["neighbours"];
        REQUIRE(near.size() == 2);
        CHECK(near[0]["machineId"] == "b");
        CHECK(near[0]["state"] == "up");
        CHECK(near[1]["machineId"] == "z");
        CHECK(near[1]["state"] == "down");
        const nlohmann::json listed = asker.ask("router", request("services")).json()["services"];
        REQUIRE(listed.size() == 1);
        CHECK(listed[0]["reachable"] == true);
    }

    TEST_CASE("whoever asks too much is refused, and others are answered and served") {
        Mesh mesh;
        base::Instant clock{};
        mesh.add("a", {"b"}).set_cpu_clock([&clock] { return clock += milliseconds(20); });
        mesh.add("b");
        Peer& near = operator_at(mesh, "a");
        Peer& far = mesh.service("b");
        Peer& honest = mesh.service("a", {"web"});
        mesh.wait(milliseconds(100));
        constexpr std::size_t flood = 500;
        for (Peer* greedy : {&near, &far}) {
            for (std::size_t i = 0; i < flood; ++i) {
                greedy->post("router@a", request("status"));
            }
        }
        near.send("web");
        mesh.run();
        CHECK(honest.envelopes().size() == 1);
        honest.post("router@a", request("status"));
        mesh.wait(seconds(3));
        CHECK(honest.only().json()["schema"] == "jetway.status/1");
        std::size_t refused_here = 0;
        for (Peer* greedy : {&near, &far}) {
            const std::vector<Got> got = greedy->envelopes();
            const auto overloaded = std::count_if(got.begin(), got.end(), [](const Got& one) {
                return !one.view().error.empty() && one.error().code == "overloaded";
            });
            CHECK(overloaded > 400);
            refused_here += static_cast<std::size_t>(overloaded);
        }
        CHECK(refused(mesh, Refusal::overloaded) == refused_here);
        mesh.wait(seconds(120));
        CHECK(near.envelopes().size() + far.envelopes().size() > 64);
        CHECK(mesh["a"].next_deadline() > mesh.now);
    }

    TEST_CASE("a change is carried out at once, and later answers show it") {
        Mesh mesh;
        base::Instant clock{};
        mesh.add("a").set_cpu_clock([&clock] { return clock += seconds(1); });
        mesh.service("a", {"web"});
        Peer& asker = operator_at(mesh, "a");
        for (int i = 0; i < 3; ++i) {
            asker.post("router", request("status"));
        }
        asker.post("router", request("drain", {{"service", "web"}}));
        asker.post("router", request("drain"));
        mesh.wait(milliseconds(10));
        CHECK(mesh["a"].services().drains().services().contains("web"));
        mesh.wait(seconds(120));
        const std::vector<Got> got = asker.envelopes();
        REQUIRE(got.size() == 5);
        CHECK(got.back().json()["services"][0]["name"] == "web");
    }

    TEST_CASE("a request that is too long is refused, here and on its way to another router") {
        Mesh mesh;
        mesh.add("a", {"b"});
        mesh.add("b");
        Peer& asker = mesh.service("a");
        mesh.wait(milliseconds(100));
        for (const char* router : {"router", "router@b"}) {
            asker.post(router, request("routes", {{"x", std::string(longest_request, 'x')}}));
            mesh.run();
            CHECK(asker.error() == "too-large");
        }
    }

    TEST_CASE("the counters of `status` are conserved") {
        Mesh mesh;
        mesh.add("a");
        Peer& asker = mesh.service("a");
        asker.send("nobody");
        asker.send("echo");
        CHECK(asker.envelopes().size() == 2);
        const nlohmann::json c = asker.ask("router", request("status")).json()["counters"];
        std::uint64_t refused = 0;
        for (const auto& [code, count] : c["refused"].items()) {
            refused += count.get<std::uint64_t>();
        }
        CHECK(refused == 1);
        CHECK(c["received"].get<std::uint64_t>() + c["originated"].get<std::uint64_t>() ==
              c["forwarded"].get<std::uint64_t>() + c["delivered"].get<std::uint64_t>() + refused +
                  c["waiting"].get<std::uint64_t>());
    }

    TEST_CASE("what is no request, or an unknown one, is answered bad-envelope") {
        Mesh mesh;
        mesh.add("a");
        Peer& asker = mesh.service("a");
        Bytes nameless;
        envelope::Packer(nameless).map(0);
        Bytes wrong;
        envelope::Packer(wrong).map(2).text("request").text("status").text("args").number(1);
        for (const Bytes& data : {request("shoot"), text("status"), nameless, wrong}) {
            CHECK(asker.ask("router@a", data).error().code == "bad-envelope");
        }
    }

    TEST_CASE("ping reports from every router on the way and delivers nothing") {
        Mesh mesh;
        mesh.add("a", {"b"});
        mesh.add("b");
        Peer& gpu = mesh.service("b", {"gpu"});
        mesh.wait(milliseconds(100));
        Peer& asker = mesh.service("a");
        asker.post("router", request("ping", {{"destination", "gpu"}}));
        std::vector<std::string> reasons;
        for (const Got& got : asker.envelopes()) {
            reasons.push_back(got.json()["reason"]);
        }
        CHECK(reasons == std::vector<std::string>{"forwarded", "delivered"});
        CHECK(gpu.envelopes().empty());
    }

    TEST_CASE("a router starts 1,220 pings a second, and refuses the others") {
        Mesh mesh;
        mesh.add("a");
        mesh.service("a", {"gpu"});
        Peer& greedy = mesh.service("a");
        Peer& other = mesh.service("a");
        const Bytes ping = request("ping", {{"destination", "gpu"}});
        std::size_t reports = 0;
        std::size_t refused = 0;
        const auto count = [&] {
            for (const Got& got : greedy.envelopes()) {
                got.view().error.empty() ? ++reports : ++refused;
            }
        };
        const auto flood = [&](int turns) {
            for (int turn = 0; turn < turns; ++turn) {
                for (int i = 0; i < 50; ++i) {
                    greedy.post("router", ping);
                }
                mesh.wait(milliseconds(10));
                count();
            }
        };
        flood(80);  // uses up what was saved
        reports = refused = 0;
        flood(100);
        CHECK(reports >= 1'200);
        CHECK(reports <= 1'240);
        CHECK(refused > 0);
        other.post("router", ping);
        mesh.wait(milliseconds(10));
        CHECK(other.only().json()["reason"] == "delivered");
    }
}

}  // namespace jetway::router::testing
