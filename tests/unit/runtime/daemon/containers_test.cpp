#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "runtime/daemon/discovery/container_entry.h"

namespace jetway::daemon::testing {

namespace {

using envelope::Json;

Json container(const Json& labels, const Json& more = Json::object()) {
    Json made{{"Id", "0123456789abcdef"},
              {"Labels", {{"jetway.service", "web"}}},
              {"Ports", {{{"PrivatePort", 8080U}, {"Type", "tcp"}}}},
              {"HostConfig", {{"NetworkMode", "default"}}},
              {"NetworkSettings", {{"Networks", {{"bridge", {{"IPAddress", "172.17.0.2"}}}}}}}};
    made["Labels"].update(labels);
    made.update(more);
    return made;
}

std::string address_of(const Json& of) {
    const auto request = registration_of(of);
    return request ? request->texts.at("address") : request.error().detail;
}

}  // namespace

TEST_SUITE("daemon.containers") {
    TEST_CASE("the labels of a container say how it is registered") {
        const auto request = registration_of(container({{"jetway.port", "80"},
                                                        {"jetway.check", "http=/up interval=2s"},
                                                        {"jetway.version", "v2"},
                                                        {"jetway.weight", "3"}}));
        REQUIRE(request);
        CHECK(request->name == "register");
        CHECK(request->texts == decltype(request->texts){{"service", "web"},
                                                         {"address", "http://172.17.0.2:80"},
                                                         {"check", "http=/up interval=2s"},
                                                         {"version", "v2"}});
        CHECK(request->number("weight") == 3);
    }

    TEST_CASE("without `jetway.port` it is the only port of the container") {
        CHECK(address_of(container(Json::object())) == "tcp://172.17.0.2:8080");
        const Json two = {{{"PrivatePort", 80U}}, {{"PrivatePort", 443U}}};
        CHECK(address_of(container(Json::object(), {{"Ports", two}}))
                  .starts_with("it needs the label"));
        CHECK(address_of(container(Json::object(), {{"Ports", nullptr}}))
                  .starts_with("it needs the label"));
    }

    TEST_CASE("in the host's network it has the host's address, and without a network none") {
        const Json none = {{"NetworkSettings", {{"Networks", {{"none", {{"IPAddress", ""}}}}}}}};
        CHECK(address_of(container(Json::object(), none)).starts_with("it has no network"));
        Json host = container(Json::object(), none);
        host["HostConfig"]["NetworkMode"] = "host";
        CHECK(address_of(host) == "tcp://127.0.0.1:8080");
        CHECK(address_of(Json::array()).starts_with("it needs the label"));
    }

    TEST_CASE("an IPv6 address is used if no network has IPv4") {
        const auto in = [](const char* networks) {
            return address_of(container(
                Json::object(), {{"NetworkSettings", {{"Networks", Json::parse(networks)}}}}));
        };
        CHECK(in(R"({"a":{"GlobalIPv6Address":"fd00::2"}})") == "tcp://[fd00::2]:8080");
        CHECK(in(R"({"a":{"GlobalIPv6Address":"fd00::2"},"b":{"IPAddress":"10.0.0.2"}})") ==
              "tcp://10.0.0.2:8080");
        CHECK(in(R"({"host":{}})") == "tcp://127.0.0.1:8080");
    }

    TEST_CASE("a container is registered only while it runs and is healthy") {
        const auto with = [](const Json& more) {
            return address_of(container(Json::object(), more));
        };
        CHECK(with({{"Status", "Up 1 second (healthy)"}}) == "tcp://172.17.0.2:8080");
        CHECK(with({{"Status", "Up 1 second (unhealthy)"}}) == "its HEALTHCHECK fails");
        CHECK(with({{"Health", {{"Status", "unhealthy"}}}}) == "its HEALTHCHECK fails");
        CHECK(with({{"Status", "Up 1 second (health: starting)"}}).ends_with("not passed yet"));
        CHECK(with({{"State", "paused"}}) == "it is paused");
    }

    TEST_CASE("the details have the exposed ports, of which only TCP counts") {
        Json entry = container({{"jetway.check", "interval=1s http=/"}}, {{"Ports", nullptr}});
        add_details(entry, Json::parse(R"({"Config":{"ExposedPorts":{"53/udp":{},"81/tcp":{}}}})"));
        CHECK(address_of(entry) == "http://172.17.0.2:81");
    }

    TEST_CASE("a wrong weight is refused") {
        CHECK(address_of(container({{"jetway.weight", "heavy"}})).starts_with("jetway.weight: "));
    }
}

}  // namespace jetway::daemon::testing
