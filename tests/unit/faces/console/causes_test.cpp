// A diagnosis follows the cause of a failure. The sentence never counts.
#include "faces/console/causes.h"

#include <doctest/doctest.h>

#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "faces/console/doctor.h"

namespace jetway::console {

namespace {

using envelope::Json;

// Three members, of which `app` gives the answers in most tests.
std::vector<RouterAnswers> app_store_and_laptop() {
    std::vector<RouterAnswers> routers;
    for (const char* machine : {"app", "store", "laptop"}) {
        routers.push_back({.machine = machine, .member = {{"machineId", machine}}});
    }
    return routers;
}

Json one_warning(const char* event, Json fields) {
    fields["peer"] = "laptop";
    return {{"events", {{{"event", event}, {"level", "warning"}, {"fields", fields}}}}};
}

std::vector<Finding> findings_of_warning(const char* event, const Json& fields) {
    std::vector<RouterAnswers> routers = app_store_and_laptop();
    routers[0].events = one_warning(event, fields);
    return examine(routers);
}

// `is_diagnosed` gets the fields of a failure, and says whether `doctor` has recognized it.
void check_diagnosis(const char* sentence, const char* code, const char* machine,
                     const std::function<bool(Json)>& is_diagnosed) {
    CAPTURE(sentence);
    CHECK(is_diagnosed({{"why", "new words"}, {"causeCode", code}, {"causeMachine", machine}}));
    CHECK_FALSE(is_diagnosed({{"why", sentence}}));
    CHECK_FALSE(
        is_diagnosed({{"why", sentence}, {"causeCode", "other"}, {"causeMachine", machine}}));
}

constexpr const char* certificate_of_store =
    "certificate is for store, 10.0.0.2, but laptop was expected there: is the address right?";

}  // namespace

TEST_SUITE("console.causes") {
    TEST_CASE("a discovered link that has led to another machine is no fault") {
        const auto is_harmless = [](Json failure) {
            failure["code"] = "certificate";
            std::vector<RouterAnswers> routers = app_store_and_laptop();
            routers[0].neighbours["neighbours"].push_back({{"machineId", "laptop"},
                                                           {"state", "down"},
                                                           {"discovered", true},
                                                           {"failure", failure}});
            return examine(routers).empty();
        };
        check_diagnosis(certificate_of_store, "wrong-certificate", "store", is_harmless);
        check_diagnosis("dialled to reach laptop, but this is store", "wrong-machine", "store",
                        is_harmless);
    }

    TEST_CASE("a handshake with the wrong member is no fault at either end") {
        check_diagnosis(certificate_of_store, "wrong-certificate", "store", [](const Json& fields) {
            return findings_of_warning("TLS failed", fields).empty();
        });
        check_diagnosis("our certificate was refused: ours is for store", "own-certificate-refused",
                        "", [](const Json& fields) {
                            std::vector<RouterAnswers> routers = app_store_and_laptop();
                            routers[0].events = one_warning(
                                "TLS failed",
                                {{"causeCode", "wrong-certificate"}, {"causeMachine", "store"}});
                            routers[1].events = one_warning("handshake refused", fields);
                            return examine(routers).empty();
                        });
    }

    TEST_CASE("a stranger's certificate is a finding, whose text doesn't show the cause") {
        const std::vector<Finding> findings =
            findings_of_warning("TLS failed", {{"why", certificate_of_store},
                                               {"causeCode", "wrong-certificate"},
                                               {"causeMachine", "stranger"}});
        REQUIRE(findings.size() == 1);
        CHECK(findings[0].kind ==
              std::string("a TLS handshake has failed (peer laptop): ") + certificate_of_store);
    }

    TEST_CASE("a revocation is recognized at the revoked machine and at the others") {
        const auto begins_with = [](const char* words) {
            return [words](const Json& fields) {
                return findings_of_warning("tunnel failed", fields).at(0).what.starts_with(words);
            };
        };
        check_diagnosis("the certificate of app is revoked", "revoked", "app",
                        begins_with("it is revoked"));
        check_diagnosis("the certificate of laptop is revoked", "revoked", "laptop",
                        begins_with("laptop is revoked and still dials"));
    }

    TEST_CASE("a link that a revocation has closed is no sign that the machine still dials") {
        const Json fields = {{"causeCode", "revoked"}, {"causeMachine", "laptop"}};
        const auto findings = findings_of_warning("neighbour refused", fields);
        CHECK(findings.at(0).what.starts_with("laptop is revoked, so its connection was closed"));
    }

    TEST_CASE("a refusal by an access rule points to `refusals`") {
        check_diagnosis("app may not call `db` (access: db: {call: [store]})", "access-rule", "",
                        [](Json row) {
                            row["code"] = "forbidden";
                            std::vector<RouterAnswers> routers = app_store_and_laptop();
                            routers[0].refusals["refusals"].push_back(row);
                            return examine(routers).at(0).look == "jetway refusals --at app";
                        });
    }

    TEST_CASE("a name that is too long names no machine") {
        const std::string name(base::Cause::size_max + 1, 'm');
        CHECK(cause_at({{"causeCode", "revoked"}, {"causeMachine", name}}).machine.empty());
    }
}

}  // namespace jetway::console
