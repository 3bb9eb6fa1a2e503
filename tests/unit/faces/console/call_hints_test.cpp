#include "faces/console/call_hints.h"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

namespace jetway::console {

TEST_SUITE("console.call_hints") {
    const auto services = [] {
        return envelope::Json::parse(R"({"services": [
            {"name": "gpu-server", "machineId": "gpu-1", "health": "up", "reachable": true},
            {"name": "gpu-server", "machineId": "gpu-2", "health": "up", "reachable": true},
            {"name": "store", "machineId": "gpu-3", "health": "up", "reachable": true},
            {"name": "store", "machineId": "gpu-1", "health": "unhealthy", "reachable": true}]})");
    };

    std::string hint_for(std::string_view destination,
                         const envelope::Json& way = envelope::Json::object()) {
        return misspelling_hint(services(), destination, way);
    }

    TEST_CASE("a misspelt service or machine gets a similar one, and keeps the rest") {
        CHECK(hint_for("gpu-sever") == "did you mean `gpu-server`?");
        CHECK(hint_for("gpu-sever@**") == "did you mean `gpu-server@**`?");
        CHECK(hint_for("store@gpu3") == "did you mean `store@gpu-3`?");
    }

    TEST_CASE("a machine or a service that may only be off gets no other one") {
        CHECK(hint_for("store@hub").empty());
        CHECK(hint_for("store@gpu-4").empty());
        CHECK(hint_for("store@gpu-13").empty());
        CHECK(hint_for("store@gpu3", {{"knowsMachine", true}}).empty());
        CHECK(hint_for("stores", {{"knowsService", true}}).empty());
    }

    TEST_CASE("a right name, and one that is like no other, get no suggestion") {
        for (const char* destination : {"store", "store@*", "store@gpu-3", "archive", ""}) {
            CAPTURE(destination);
            CHECK(hint_for(destination).empty());
        }
    }

    TEST_CASE("a policy is suggested only if it could choose another instance") {
        CHECK(busy_instance_hint(services(), "gpu-server", "nearest timeout=1s")
                  .find("`jetway policy gpu-server pool`") != std::string::npos);
        CHECK(busy_instance_hint(services(), "gpu-server", "pool wait=1h").empty());
        CHECK(busy_instance_hint(services(), "gpu-server", "least-conn").empty());
        CHECK(busy_instance_hint(services(), "gpu-server@gpu-1", "nearest").empty());
        CHECK(busy_instance_hint(services(), "store", "nearest").empty());
    }
}

}  // namespace jetway::console
