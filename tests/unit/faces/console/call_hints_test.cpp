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

    TEST_CASE("a misspelt service or machine gets a similar one, and keeps the rest") {
        CHECK(misspelling_hint(services(), "gpu-sever") == "did you mean `gpu-server`?");
        CHECK(misspelling_hint(services(), "gpu-sever@**") == "did you mean `gpu-server@**`?");
        CHECK(misspelling_hint(services(), "store@gpu3") == "did you mean `store@gpu-3`?");
        CHECK(misspelling_hint(services(), "store@hub") == "did you mean `store@gpu-1`?");
    }

    TEST_CASE("a right name, and one that is like no other, get no suggestion") {
        for (const char* destination : {"store", "store@*", "store@gpu-3", "archive", ""}) {
            CAPTURE(destination);
            CHECK(misspelling_hint(services(), destination).empty());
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
