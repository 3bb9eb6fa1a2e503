// The policies of services: who may set them, and which one is valid.
#include "tests/unit/router/enrolled.h"

namespace jetway::router::testing {

namespace {

using Json = nlohmann::json;

}  // namespace

TEST_SUITE("router.policies") {
    TEST_CASE("a policy that is set at one router holds at every router") {
        Mesh mesh;
        line(mesh);
        enrol(mesh, "a", web_1);
        mesh.service("b", {"gpu"});
        mesh.wait(milliseconds(50));
        CHECK(policy_at(mesh, "c", "web") == "round-robin");
        CHECK(policy_at(mesh, "c", "gpu") == "nearest");
        CHECK(policy_at(mesh, "c", "nobody") == "none");
        const Json answer = ask(
            mesh, "c", asking("policy", {{"service", "web"}, {"policy", "sticky  header:user"}}));
        REQUIRE(answer["services"].size() == 1);
        CHECK(answer["services"][0] == Json{{"name", "web"},
                                            {"policy", "sticky header:user"},
                                            {"setAt", "c"},
                                            {"revision", 1}});
        for (const std::string at : {"a", "b", "c"}) {
            CHECK(policy_at(mesh, at, "web") == "sticky header:user");
            CHECK(policy_at(mesh, at, "gpu") == "nearest");
        }
        ask(mesh, "a", asking("policy", {{"service", "web"}, {"policy", "random"}}));
        for (const std::string at : {"a", "b", "c"}) {
            CHECK(policy_at(mesh, at, "web") == "random");
        }
        CHECK(ask(mesh, "b", asking("policy", {}))["services"].size() == 2);
    }

    TEST_CASE("the last policy outlives its router, and the default holds when it is cleared") {
        Mesh mesh;
        line(mesh);
        enrol(mesh, "a", web_1);
        ask(mesh, "a", asking("policy", {{"service", "web"}, {"policy", "random"}}));
        ask(mesh, "c", asking("policy", {{"service", "web"}, {"policy", "weighted"}}));
        CHECK(policy_at(mesh, "a", "web") == "weighted");
        mesh.kill("c");
        mesh.wait(seconds(3));
        CHECK(policy_at(mesh, "a", "web") == "weighted");
        ask(mesh, "b",
            {.name = "decisions", .texts = {{"service", "web"}}, .flags = {{"clear", true}}});
        CHECK(policy_at(mesh, "a", "web") == "round-robin");
        CHECK(policy_at(mesh, "b", "web") == "round-robin");
    }

    TEST_CASE("two that set a policy at once end with that of the smaller name") {
        Mesh mesh;
        line(mesh);
        enrol(mesh, "b", web_1);
        mesh.cut("a", "b");
        mesh.wait(seconds(3));
        enrol(mesh, "a", web_2);
        ask(mesh, "a", asking("policy", {{"service", "web"}, {"policy", "random"}}));
        ask(mesh, "b", asking("policy", {{"service", "web"}, {"policy", "weighted"}}));
        CHECK(policy_at(mesh, "a", "web") == "random");
        CHECK(policy_at(mesh, "c", "web") == "weighted");
        mesh.mend("a", "b");
        mesh.wait(seconds(10));
        for (const std::string at : {"a", "b", "c"}) {
            CHECK(policy_at(mesh, at, "web") == "random");
        }
    }

    TEST_CASE("a policy that can't be set is refused in words") {
        Mesh mesh;
        line(mesh);
        enrol(mesh, "a", web_1);
        const auto refusal = [&](const std::string& service, const std::string& policy) {
            return ask(mesh, "a", asking("policy", {{"service", service}, {"policy", policy}}));
        };
        CHECK(refusal("web", "quickest")["code"] == "bad-envelope");
        CHECK(refusal("web", "")["detail"].get<std::string>().find("least-conn") !=
              std::string::npos);
        CHECK(refusal("nobody", "random")["code"] == "no-route");
        CHECK(refusal("router", "random")["code"] == "forbidden");
        CHECK(refusal("", "random")["code"] == "bad-envelope");
        CHECK(policy_at(mesh, "b", "web") == "round-robin");
    }

    TEST_CASE(
        "the deployment's policy holds until somebody sets another, and is there again after") {
        const auto with = [](const char* policy) {
            ConfiguredService service{.name = "web", .capabilities = {}, .version = {}};
            service.addresses.push_back(*envelope::parse_instance_address(web_1));
            service.policy = *services::parse_policy(policy);
            return service;
        };
        Mesh mesh;
        line(mesh, [&](Options& options) { options.services = {with("random")}; });
        CHECK(policy_at(mesh, "c", "web") == "random");
        ask(mesh, "c", asking("policy", {{"service", "web"}, {"policy", "weighted"}}));
        CHECK(policy_at(mesh, "a", "web") == "weighted");
        Options options = mesh["a"].options();
        options.services = {with("least-conn")};
        mesh["a"].reconfigure(options, mesh.now);
        mesh["a"].end_turn(mesh.now);
        mesh.wait(milliseconds(50));
        CHECK(policy_at(mesh, "c", "web") == "least-conn");
        ask(mesh, "c", asking("policy", {{"service", "web"}, {"policy", "weighted"}}));
        CHECK(policy_at(mesh, "a", "web") == "weighted");
        mesh.kill("c");
        mesh.wait(seconds(3));
        ask(mesh, "a", {.name = "decisions", .flags = {{"clear", true}, {"all", true}}});
        CHECK(policy_at(mesh, "a", "web") == "least-conn");
    }
}

}  // namespace jetway::router::testing
