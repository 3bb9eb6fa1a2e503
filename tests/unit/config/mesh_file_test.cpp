// mesh.yml, and how it combines with a machine's own file.
#include <doctest/doctest.h>

#include "config/settings.h"
#include "config/shared_config.h"
#include "tests/unit/config/valid.h"

namespace jetway::config {

namespace {

MachineConfig joined_machine(const std::string& more = "") {
    return *testing::valid(
                "seeds: [hub.example:9001]\n"
                "security: {network: tls, certificates: certs, issuer: hub}\n"
                "machines: {'*': {listen: '0.0.0.0:9001'}}\n" +
                more)
                .machine("store");
}

SharedConfig shared_config(const std::string& text) {
    return {envelope::MeshDocument{.serial = 1, .issuer = "hub", .text = text}, {}};
}

}  // namespace

TEST_SUITE("config.mesh_file") {
    TEST_CASE("no setting of a deployment file can be shared, except the listed ones") {
        for (const Setting& setting : settings()) {
            const std::string& path = setting.key.name;
            if (path == "access" || path == "seeds" ||
                std::ranges::count(shared_settings, path) > 0) {
                continue;
            }
            const std::size_t dot = path.find('.');
            const std::string text = dot == std::string::npos ? path + ": 1"
                                                              : path.substr(0, dot) + ": {" +
                                                                    path.substr(dot + 1) + ": 1}";
            const std::vector<Problem> problems = parse_mesh_file(text).problems;
            REQUIRE_MESSAGE(problems.size() == 1, text);
            CHECK_MESSAGE(problems[0].text.find("can't be shared") != std::string::npos, text);
        }
    }

    TEST_CASE("each file's own best rule counts, and both must allow") {
        const envelope::AccessRules access =
            shared_config("access: {'*': {call: [a, b]}, db: {call: [a, b, c], offer: [x, y]}}")
                .combine(joined_machine("access: {'d*': {call: [b, c, d], offer: [y, z]}}\n"))
                .router.access;
        for (const std::string machine : {"a", "b", "c", "d"}) {
            CHECK(access.may_call("db", machine) == (machine == "b" || machine == "c"));
            CHECK(access.may_call("dns", machine) == (machine == "b"));
            CHECK(access.may_call("web", machine) == (machine == "a" || machine == "b"));
        }
        CHECK(access.may_offer("db", "y"));
        CHECK(access.why_not_offer("db", "z")->text.ends_with(", in mesh.yml)"));
        CHECK(access.why_not_offer("db", "x")->text.ends_with("offer: [y, z]})"));
    }

    TEST_CASE("a merge key costs no strict rule its effect, and overlaps get a warning") {
        for (const std::string rules :
             {"<<: {'*-prod': {call: [hub]}}, 'db-*': {}", "<<: {'*': {}}, 'db-*': {call: [hub]}",
              "<<: {'*': {}}, 'db-*': {call: [hub]}, '*': {}",
              "<<: {<<: {'*': {}}, 'db-*': {call: [hub]}}"}) {
            const MeshFile file = parse_mesh_file("access: {" + rules + "}").file;
            const envelope::AccessRules access{.rules = file.access};
            CAPTURE(rules);
            CHECK(access.may_call("db-prod", "hub"));
            CHECK_FALSE(access.may_call("db-prod", "laptop"));
            CHECK(file.warnings.size() == 1);
        }
        CHECK(parse_mesh_file("access: {<<: {'a*': {}}, 'b*': {}, ab: {}}").file.warnings.empty());
    }

    TEST_CASE("a rule without a value gets a warning") {
        CHECK(parse_mesh_file("access:\n  db:\n  web: {}").file.warnings.size() == 1);
    }

    TEST_CASE("a machine's own offer list also binds the issuer") {
        const router::Options options =
            shared_config("access: {web: {offer: [store]}}")
                .combine(joined_machine("access: {db: {offer: [store]}}\n"))
                .router;
        CHECK_FALSE(options.shared_policies.may_set(options.access, "db", "hub"));
        CHECK(options.shared_policies.may_set(options.access, "db", "store"));
        CHECK(options.shared_policies.may_set(options.access, "web", "hub"));
    }

    TEST_CASE("a joined file can name an administrator that it doesn't list") {
        CHECK(joined_machine("admin: {remote: [hub]}\n").router.control.remote.size() == 1);
    }

    TEST_CASE("rules that a router doesn't understand allow no call") {
        for (const char* text : {"access: {db: {call: [store], hours: [9, 17]}}", "firewall: {}",
                                 "policy_authors: admins", "access: [", "access: 5"}) {
            const SharedConfig shared = shared_config(text);
            const envelope::AccessRules access = shared.combine(joined_machine()).router.access;
            CHECK_MESSAGE(shared.state().is_locked, text);
            CHECK_FALSE(access.may_call("db", "store"));
            CHECK_FALSE(access.may_call("wiki", "hub"));
            CHECK(access.may_offer("db", "store"));
        }
    }

    TEST_CASE("another value that it doesn't understand is left out, and the rules hold") {
        const SharedConfig shared = shared_config(
            "access: {db: {call: [app]}}\ntracing: {format: new, max_rate: 5}\n"
            "services: [{name: web, policy: newest}, {name: db, policy: random}]");
        const router::Options options = shared.combine(joined_machine()).router;
        CHECK_FALSE(shared.state().is_locked);
        CHECK_FALSE(shared.state().problem.empty());
        CHECK(options.access.may_call("db", "app"));
        CHECK_FALSE(options.access.may_call("db", "hub"));
        CHECK(options.tracing.max_rate == 5);
        CHECK(options.shared_policies.by_service.size() == 1);
    }

    TEST_CASE("shared rules keep DNS answers from leading around the routers") {
        const MachineConfig own = joined_machine("names: {answer: endpoints}\n");
        CHECK(shared_config("seeds: [b.example:1]").combine(own).names.endpoints);
        CHECK_FALSE(shared_config("access: {db: {}}").combine(own).names.endpoints);
    }

    TEST_CASE("an own setting wins also if it has the default value") {
        const MachineConfig machine =
            shared_config("names: {domain: corp.internal}\ntracing: {endpoint: 'http://c:4318'}")
                .combine(
                    joined_machine("names: {domain: mesh.internal}\ntracing: {endpoint: none}\n"));
        CHECK(machine.names.domain == "mesh.internal");
        CHECK_FALSE(machine.router.tracing.is_on());
    }

    TEST_CASE("the options of a pool are shared only as keys, and only for a pool") {
        CHECK(parse_mesh_file(
                  "services: [{name: a, reruns: 2, wait: 10m, lost_after: 2m, policy: pool}]")
                  .file.policies.at("a")
                  .text() == "pool wait=10m lost_after=2m reruns=2");
        for (const std::string keys :
             {"policy: pool wait=10m", "policy: pool lost_after=2m", "policy: pool reruns=2",
              "lost_after: 2m", "policy: random, lost_after: 10m", "policy: pool, reruns: yes",
              "policy: pol, reruns: 2"}) {
            CAPTURE(keys);
            CHECK(parse_mesh_file("services: [{name: a, " + keys + "}]").problems.size() == 1);
        }
    }

    TEST_CASE("outage_timeout is shared only as a key") {
        CHECK(parse_mesh_file("services: [{name: ssh, outage_timeout: 15m}]")
                  .file.policies.at("ssh")
                  .text() == "nearest outage_timeout=15m");
        CHECK(parse_mesh_file("services: [{name: ssh, policy: random outage_timeout=15m}]")
                  .problems.size() == 1);
    }

    TEST_CASE("a file that 0.2.0 read differently is reported until a newer release signs it") {
        const auto warning = [](const std::string& text, const std::string& release) {
            envelope::MeshDocument document{.serial = 1,
                                            .issuer = "hub",
                                            .previous = std::string(64, '0'),
                                            .text = text,
                                            .signed_by = release};
            document.statement = envelope::mesh_statement(document);
            const auto read = envelope::read_mesh_document(envelope::pack_mesh_document(document));
            REQUIRE(read);
            CHECK(read->text == text);
            return SharedConfig(*read, {}).warning();
        };
        for (const char* text :
             {"access: {<<: {'db-*': {}}, '*-prod': {call: [a]}}",
              "access: {<<: {'db-*': {}, '*-prod': {}}, '*-prod': {call: [a]}}\n",
              "services: [{name: web, split: {<<: {v1: 1}, v2: 1}}]"}) {
            CAPTURE(text);
            CHECK(warning(text, "").find("0.2.0") != std::string::npos);
            CHECK(warning(text, "0.4.0").empty());
        }
        for (const char* text :
             {"access: {'*-prod': {call: [a]}, <<: {'db-*': {}}}",
              "access: {<<: {'*': {}}, 'db-*': {call: [a]}}",
              "access: {<<: {'db-*': {}}, 'web-*': {call: [a]}, db-1: {call: []}}",
              "access: {<<: {'db-*': {call: [a]}}, '*-prod': {call: [a]}}"}) {
            CAPTURE(text);
            CHECK(warning(text, "").empty());
        }
    }
}

}  // namespace jetway::config
