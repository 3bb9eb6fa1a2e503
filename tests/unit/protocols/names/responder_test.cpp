#include "protocols/names/responder.h"

#include <doctest/doctest.h>

#include <map>

#include "base/ipv4.h"
#include "tests/unit/protocols/names/ask.h"

namespace jetway::names::testing {

namespace {

struct Mesh : Directory {
    bool complete = true;
    bool has_doors = true;
    std::map<std::string, std::vector<Instance>, std::less<>> services{
        {"db",
         {{.machine = "c",
           .healthy = true,
           .weight = 1,
           .port = 5432,
           .ipv4 = base::parse_ipv4("10.0.0.3")},
          {.machine = "d", .healthy = true, .weight = 300, .port = 5433},
          {.machine = "e", .healthy = false, .weight = 1, .port = 5432}}},
        {"down", {{.machine = "e", .healthy = false, .port = 80}}},
        {"gpu", {}},  // a program has attached
        {"web.local", {{.machine = "c", .healthy = true, .port = 80}}}};

    ServiceIndex all;

    const ServiceIndex& index() override {
        for (const auto& [name, instances] : services) {
            all.add(name);
        }
        return all;
    }
    bool is_complete() const override { return complete; }
    std::vector<std::string> claimants_of(std::string_view domain) const override {
        return std::vector<std::string>(domain == "data.example" ? 1 : 0, "db");
    }
    std::optional<std::vector<Instance>> find(std::string_view service) const override {
        const auto found = services.find(service);
        return found == services.end() ? std::nullopt : std::optional(found->second);
    }
    std::optional<std::uint32_t> door(const std::string& destination) override {
        const std::map<std::string, std::uint32_t> doors = {
            {"db", 1},          {"db@c", 2}, {"db@d", 3},       {"web.local", 4},
            {"web.local@c", 5}, {"Api", 6},  {"Api@GPU1.eu", 7}};
        return has_doors ? std::optional(doors.at(destination)) : std::nullopt;
    }
};

// The answer in one line: "db.mesh.internal A 1".
std::string ask(Responder& responder, std::string_view name, Type type) {
    const auto query = read_query(question(name, type));
    if (!responder.owns(query->name)) {
        return "not ours";
    }
    const Answer answer = responder.ask(*query);
    std::string text = answer.code == Code::ok             ? "ok"
                       : answer.code == Code::unknown_name ? "unknown"
                                                           : "failed";
    for (const Record& record : answer.answers) {
        const base::Bytes& data = record.data;
        if (record.type == Type::a) {
            text += " " + std::to_string(base::read_be<std::uint32_t>(data.data()));
        } else if (record.type == Type::srv) {
            text += " " + std::to_string(base::read_be<std::uint16_t>(&data[2])) + ":" +
                    std::to_string(base::read_be<std::uint16_t>(&data[4])) + ":" +
                    static_cast<char>(data[7]);
        } else {
            text += " type " + std::to_string(static_cast<int>(record.type));
        }
    }
    return text + (answer.authority.empty() ? "" : ", SOA");
}

}  // namespace

TEST_SUITE("names.responder") {
    TEST_CASE("names of the mesh") {
        Mesh mesh;
        Responder responder({}, mesh);
        struct Case {
            std::string_view name;
            Type type;
            std::string_view answer;
        };
        for (const Case& one : std::initializer_list<Case>{
                 {"db.mesh.internal", Type::a, "ok 1"},
                 {"db.mesh.internal", Type::aaaa, "ok, SOA"},
                 {"db.mesh.internal", Type::any, "ok 1"},
                 {"c.db.mesh.internal", Type::a, "ok 2"},
                 {"e.db.mesh.internal", Type::a, "ok, SOA"},
                 {"x.db.mesh.internal", Type::a, "unknown, SOA"},
                 {"_db._tcp.mesh.internal", Type::srv, "ok 256:5432:c 65535:5433:d"},
                 {"_db._tcp.mesh.internal", Type::a, "ok, SOA"},
                 {"db.mesh.internal", Type::srv, "ok 256:5432:c 65535:5433:d"},
                 {"db.mesh.internal", Type::txt, "ok type 16 type 16 type 16"},
                 {"down.mesh.internal", Type::a, "ok, SOA"},
                 {"gpu.mesh.internal", Type::a, "ok, SOA"},
                 {"web.local.mesh.internal", Type::a, "ok 4"},
                 {"c.web.local.mesh.internal", Type::a, "ok 5"},
                 {"nobody.mesh.internal", Type::a, "unknown, SOA"},
                 {"mesh.internal", Type::soa, "ok type 6"},
                 {"mesh.internal", Type::ns, "ok type 2"},
                 {"ns.mesh.internal", Type::a, "ok 2130706433"},
                 {"ns.mesh.internal", Type::aaaa, "ok, SOA"},
                 {"mesh.internal", Type::a, "ok, SOA"},
                 {"other-mesh.internal", Type::a, "not ours"},
                 {"example.org", Type::a, "not ours"},
             }) {
            INFO(one.name);
            CHECK(ask(responder, one.name, one.type) == one.answer);
        }
    }

    TEST_CASE("a service can have a domain of its own") {
        Mesh mesh;
        Responder responder({}, mesh);
        CHECK(ask(responder, "data.example", Type::a) ==
              ask(responder, "db.mesh.internal", Type::a));
        CHECK(ask(responder, "data.example", Type::srv) ==
              ask(responder, "db.mesh.internal", Type::srv));
        CHECK(ask(responder, "www.data.example", Type::a) == "not ours");
    }

    TEST_CASE("services and machines with capitals are found") {
        Mesh mesh;
        mesh.services["Api"] = {{.machine = "GPU1.eu", .healthy = true, .port = 80}};
        mesh.services["DB"] = {};
        Responder responder({}, mesh);
        CHECK(ask(responder, "aPI.mesh.internal", Type::a) == "ok 6");
        CHECK(ask(responder, "gpu1.EU.api.mesh.internal", Type::a) == "ok 7");
        CHECK(ask(responder, "_api._tcp.mesh.internal", Type::srv) == "ok 256:80:g");
        CHECK(ask(responder, "DB.mesh.internal", Type::a) == "ok 1");
    }

    TEST_CASE("a name with names below it is not unknown") {
        Mesh mesh;
        mesh.services["Api"] = {{.machine = "GPU1.eu", .healthy = true, .port = 80}};
        Responder responder({}, mesh);
        for (const std::string name : {"_tcp", "local", "local._tcp", "eu.api"}) {
            CHECK(ask(responder, name + ".mesh.internal", Type::a) == "ok, SOA");
        }
        for (const std::string name : {"_udp", "ocal", "_x._tcp", "u.api", "eu.db"}) {
            CHECK(ask(responder, name + ".mesh.internal", Type::a) == "unknown, SOA");
        }
    }

    TEST_CASE("the domain of a service has its own SOA") {
        Mesh mesh;
        Responder responder({}, mesh);
        CHECK(responder.ask({.name = "data.example", .type = Type::aaaa}).authority.at(0).name ==
              "data.example");
        CHECK(ask(responder, "data.example", Type::soa) == "ok type 6");
    }

    TEST_CASE("two instances at one address give one A record") {
        Mesh mesh;
        mesh.services["db"][0].ipv4 = mesh.services["db"][1].ipv4 = 9;
        Responder responder({.endpoints = true}, mesh);
        CHECK(ask(responder, "db.mesh.internal", Type::a) == "ok 9");
    }

    TEST_CASE("while the mesh is not known, no name is called unknown") {
        Mesh mesh;
        mesh.complete = false;
        Responder responder({}, mesh);
        CHECK(ask(responder, "nobody.mesh.internal", Type::a) == "failed");
        CHECK(ask(responder, "db.mesh.internal", Type::a) == "ok 1");
    }

    TEST_CASE("without doors a service has no address, but its other records") {
        Mesh mesh;
        mesh.has_doors = false;
        Responder responder({}, mesh);
        CHECK(ask(responder, "db.mesh.internal", Type::a) == "ok, SOA");
        CHECK(ask(responder, "db.mesh.internal", Type::srv) == "ok 256:5432:c 65535:5433:d");
    }

    TEST_CASE("with `endpoints`, answers have the addresses that others reach, in turn") {
        Mesh mesh;
        mesh.services["db"][1].ipv4 = base::parse_ipv4("10.0.0.4");
        Responder responder({.endpoints = true}, mesh);
        const std::string c = std::to_string(*base::parse_ipv4("10.0.0.3"));
        const std::string d = std::to_string(*base::parse_ipv4("10.0.0.4"));
        CHECK(ask(responder, "db.mesh.internal", Type::a) == "ok " + c + " " + d);
        CHECK(ask(responder, "db.mesh.internal", Type::a) == "ok " + d + " " + c);
        CHECK(ask(responder, "web.local.mesh.internal", Type::a) == "ok, SOA");
    }
}

}  // namespace jetway::names::testing
