#include "faces/console/doctor_fleet.h"

#include <doctest/doctest.h>

#include "base/report.h"
#include "protocols/enrollment/ephemeral.h"

namespace jetway::console::fleet {

namespace {

std::string worker(int number) {
    enrollment::Invitation invitation;
    invitation.name = "gpu-*";
    return enrollment::ephemeral_name(invitation, std::to_string(number));
}

}  // namespace

TEST_SUITE("console.doctor_fleet") {
    TEST_CASE("the same finding of 500 workers takes one entry") {
        std::vector<RouterAnswers> routers;
        routers.reserve(500);
        for (int i = 0; i < 500; ++i) {
            routers.push_back({.machine = worker(i),
                               .status = {{"insecure", true}},
                               .pattern = "gpu-*",
                               .roles = envelope::Json::array({"gpu"})});
        }
        CHECK(fleet_text(routers) == "ephemeral: gpu-* (500)\nrole gpu: gpu-* (500)\n");
        CHECK(findings_text(examine(routers), 500, false).starts_with("note  gpu-* (500): "));
    }

    TEST_CASE("a late answer to a worker is no finding, but a call of its service is") {
        const auto findings = [](const std::string& destination) {
            RouterAnswers app{.machine = "app"};
            app.refusals["refusals"][0] = {{"code", "no-route"}, {"destination", destination}};
            return examine({app}).size();
        };
        CHECK(findings("client-7@" + worker(1)) == 0);
        CHECK(findings("client-7@laptop") == 1);
        CHECK(findings("render") == 1);
    }

    TEST_CASE("an agent's link to a machine that has left the mesh is only a note") {
        RouterAnswers agent{.machine = worker(1), .member = envelope::Json::object()};
        agent.neighbours["neighbours"][0] = {{"machineId", "hub"}, {"state", "down"}};
        CHECK(examine({agent, {.machine = "second"}}).at(0).severity == Finding::Severity::error);
        agent.status["agent"]["host"] = "rented";
        CHECK(examine({agent, {.machine = "second"}}).at(0).severity == Finding::Severity::note);
    }

    TEST_CASE("the revocations of a replaced CA are no alarm, but a missing new one is") {
        const auto status = [](unsigned all, unsigned former) {
            return envelope::Json{{"revocations", all}, {"formerRevocations", former}};
        };
        RouterAnswers old_agent{.machine = worker(1), .status = status(2, 0)};
        old_agent.status["agent"]["host"] = "rented";
        RouterAnswers newcomer{.machine = "app", .status = status(1, 0)};
        newcomer.events["events"][0] = {
            {"level", "warning"},
            {"event", base::event::limit_reached},
            {"fields",
             {{"limit", "records"},
              {"causeCode", base::cause::untrusted_revocation},
              {"why", "the revocation of ca is not signed by a CA that this router trusts"}}}};
        const RouterAnswers hub{.machine = "hub", .status = status(2, 1)};
        CHECK(examine({hub, old_agent, newcomer}).at(0).severity == Finding::Severity::note);
        CHECK(examine({newcomer}).at(0).severity == Finding::Severity::warning);
        newcomer.status = status(0, 0);
        CHECK(examine({hub, old_agent, newcomer}).at(0).what.starts_with("it lacks 1 revocation"));
    }

    TEST_CASE("a broken-off handshake is no finding where ephemeral members link") {
        const auto findings = [](unsigned links, const char* cause) {
            RouterAnswers hub{.machine = "hub"};
            hub.status["ephemeralLinks"]["ended"] = links;
            hub.events["events"][0] = {{"level", "warning"},
                                       {"event", base::event::handshake_refused},
                                       {"fields", {{"code", "tls"}, {"causeCode", cause}}}};
            return examine({hub}).size();
        };
        CHECK(findings(1, "hang-up") == 0);
        CHECK(findings(0, "hang-up") == 1);
        CHECK(findings(1, "") == 1);
    }

    TEST_CASE("a refused dial is a finding only while the router has no link") {
        RouterAnswers hub{.machine = "hub"};
        hub.events["events"][0] = {{"level", "warning"},
                                   {"event", base::event::machine_doesnt_answer},
                                   {"fields", {{"code", "ECONNREFUSED"}}}};
        CHECK(examine({hub}).size() == 1);
        hub.neighbours["neighbours"][0] = {{"machineId", "app"}, {"state", "up"}};
        CHECK(examine({hub}).empty());
    }

    TEST_CASE("a join with an expired or used token is a note") {
        for (const unsigned uses : {0U, 1U}) {
            enrollment::Invitation invitation;
            invitation.uses_left = uses;
            const base::Error why = enrollment::check_is_open(invitation, 1).error();
            RouterAnswers hub{.machine = "hub"};
            hub.events["events"][0] = {
                {"level", "warning"},
                {"event", base::event::limit_reached},
                {"fields",
                 {{"limit", "joins"}, {"why", why.detail}, {"causeCode", why.cause.code}}}};
            CHECK(examine({hub}).at(0).severity == Finding::Severity::note);
        }
    }

    TEST_CASE("a handshake that ends just after the peer's goodbye is no finding") {
        const auto findings = [](unsigned age_ms, const char* peer) {
            RouterAnswers hub{.machine = "hub"};
            hub.events["events"][0] = {{"event", base::event::link_down},
                                       {"ageMs", age_ms},
                                       {"fields", {{"peer", peer}, {"code", "shutdown"}}}};
            hub.events["events"][1] = {{"level", "warning"},
                                       {"event", base::event::tls_failed},
                                       {"fields", {{"peer", "app"}, {"causeCode", "hang-up"}}}};
            return examine({hub}).size();
        };
        CHECK(findings(20, "app") == 0);
        CHECK(findings(20, "laptop") == 1);
        CHECK(findings(60'000, "app") == 1);
    }

    TEST_CASE("a handshake that the peer's restart has cut off is no finding") {
        const auto findings = [](unsigned uptime_ms, const char* peer, const char* cause) {
            RouterAnswers hub{.machine = "hub"};
            hub.events["events"][0] = {{"level", "warning"},
                                       {"event", base::event::tls_failed},
                                       {"ageMs", 20'000U},
                                       {"fields", {{"peer", peer}, {"causeCode", cause}}}};
            return examine({hub, {.machine = "app", .status = {{"uptimeMs", uptime_ms}}}}).size();
        };
        CHECK(findings(19'000, "app", "hang-up") == 0);
        CHECK(findings(30'000, "app", "hang-up") == 1);
        CHECK(findings(19'000, "laptop", "hang-up") == 1);
        CHECK(findings(19'000, "app", "") == 1);
    }
}

}  // namespace jetway::console::fleet
