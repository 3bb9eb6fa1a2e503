#include "faces/console/commands.h"

#include <doctest/doctest.h>

#include <map>

#include "tests/unit/faces/console/desk.h"

namespace jetway::console {

using namespace tests;

namespace {

using Answer = std::optional<base::Result<Json>>;

Json ledger_of(const std::string& machine) {
    return json(R"({"machineId":")" + machine + R"(","counters":{},"links":[]})");
}

Json event(std::uint64_t number, const std::string& level, const std::string& what) {
    return Json{{"number", number},
                {"level", level},
                {"event", what},
                {"fields", {{"peer", "machine-b"}, {"why", "closed by it"}}},
                {"ageMs", 1'000}};
}

Json events(std::initializer_list<Json> rows, std::uint64_t next, std::uint64_t missed = 0) {
    Json all = Json::array();
    for (const Json& row : rows) {
        all.push_back(row);
    }
    return {{"events", all}, {"next", next}, {"missed", missed}};
}

}  // namespace

TEST_SUITE("console.commands") {
    TEST_CASE("ping: a line for each pong, 200 ms apart, then the summary") {
        Desk desk;
        CHECK(desk.type("ping web 2\n").empty());
        std::string said;
        for (int i = 0; i < 2; ++i) {
            REQUIRE(desk.requests.size() == static_cast<std::size_t>(i) + 1);
            const std::uint64_t number = desk.requests.back().id;
            CHECK(desk.requests.back().request.name == "ping");
            desk.wait(3ms);
            desk.say(number, json(R"({"reason":"forwarded","to":"to-machine-b","hopsLeft":31})"));
            CHECK(desk.settle().empty());
            desk.say(number,
                     json(R"({"reason":"delivered","machineId":"machine-b","hopsLeft":30})"));
            CHECK_FALSE(desk.session().waits_for(number));
            said += desk.settle();
            said += desk.wait(200ms);
        }
        CHECK(said ==
              "pong from web@machine-b via to-machine-b (1 hop) 3.0 ms\n"
              "pong from web@machine-b via to-machine-b (1 hop) 3.0 ms\n"
              "2 sent, 2 answered, min/avg/max 3.0/3.0/3.0 ms\n\n");
    }

    TEST_CASE("ping: a refusal is printed and counted as not answered") {
        Desk desk([](const Request&) -> Answer {
            return base::Error{"no-route", "nobody has it"};
        });
        CHECK(desk.type("ping web 1\n") ==
              "error: no pong from web: no-route: nobody has it\n1 sent, 0 answered\n\n");
    }

    TEST_CASE("ping works only from the machine of the terminal, and says so") {
        Desk desk;
        desk.type("at machine-c\n");
        CHECK(desk.type("ping web\n").find("type `at` first") != std::string::npos);
        CHECK(desk.requests.empty());
    }

    TEST_CASE("trace: begins at the machine that is asked, and says where it ended") {
        std::vector<std::string> to;
        Desk desk(
            [&to](const Request& request) -> Answer {
                to.push_back(request.to);
                return base::Error{"no-route", "nobody has it"};
            },
            {.machine = "machine-a", .address = [] { return "client-1@machine-a"; }});
        desk.type("at machine-b\n");
        std::string said = desk.type("trace web\n");
        said += desk.wait(60s);
        CHECK(to.front() == "router@machine-b");
        CHECK(said.find("no-route") != std::string::npos);
        CHECK(said.ends_with("\n\n"));
        CHECK(desk.session().idle());
        CHECK(desk.session().wake_at() == base::never);
    }

    TEST_CASE("trace: ends although no router answers") {
        Desk desk({}, {.machine = "machine-a", .address = [] { return "client-1@machine-a"; }});
        desk.type("trace web --deliver\n");
        CHECK_FALSE(desk.wait(60s).empty());
        CHECK(desk.session().idle());
        CHECK(desk.type("trace web@*\n").starts_with("error: a trace goes to one machine"));
    }

    TEST_CASE("trace: fails without a connection to a router") {
        Desk desk;
        CHECK(desk.type("trace web\n") == "error: trace web: closed: no router is reached\n\n");
    }

    TEST_CASE("ledger: asks every machine twice, in two rounds") {
        std::vector<std::string> asked;
        Desk desk([&asked](const Request& request) -> Answer {
            asked.push_back(request.name + " " + request.machine);
            if (request.name == "graph") {
                return json(R"({"machines":[{"machineId":"a","reachable":true},
                    {"machineId":"b","reachable":true},{"machineId":"c","reachable":false}]})");
            }
            return ledger_of(request.machine);
        });
        CHECK(desk.type("ledger\n") ==
              "machine c can't be reached: its numbers are missing\nevery number adds up\n\n");
        CHECK(asked == std::vector<std::string>{"graph machine-a", "ledger a", "ledger b",
                                                "ledger a", "ledger b"});
    }

    TEST_CASE("ledger: asks at most 16 routers at once, and names those that don't answer") {
        Json machines = Json::array();
        for (int i = 0; i < 100; ++i) {
            machines.push_back({{"machineId", "m" + std::to_string(i)}, {"reachable", true}});
        }
        Desk desk([&machines](const Request& request) -> Answer {
            if (request.name == "graph") {
                return Json{{"machines", machines}};
            }
            return std::nullopt;
        });
        desk.type("ledger\n");
        CHECK(desk.requests.size() == 17);
        std::string said = desk.wait(120s);
        CHECK(said.find("error: router@m99 does not answer: timeout") != std::string::npos);
        CHECK(desk.requests.size() == 201);
        CHECK(desk.session().idle());
    }

    // A service whose instances have the versions v1 and v2, and of whose requests to v2 some fail.
    struct Rollout {
        std::vector<std::string> splits;
        std::uint64_t requests = 0;
        std::uint64_t failures = 0;
        std::uint64_t failing = 0;  // percent

        std::optional<base::Result<Json>> answer(const Request& request) {
            if (request.name == "lookup") {
                return Json{{"instances", {{{"version", "v1"}}, {{"version", "v2"}}}}};
            }
            if (request.name == "graph") {
                return Json{{"machines", {{{"machineId", "machine-a"}, {"reachable", true}}}}};
            }
            CHECK(request.name == "policy");
            if (request.args.contains("policy")) {
                splits.push_back(request.args["policy"]);
                return Json::object();
            }
            requests += 100;
            failures += failing;
            return Json{{"services", {{{"policy", "nearest"}}}},
                        {"versions",
                         {{{"version", "v2"}, {"requests", requests}, {"failures", failures}}}}};
        }
    };

    TEST_CASE("rollout: gives the new version to more callers at each step") {
        Rollout web;
        Desk desk([&](const Request& request) { return web.answer(request); });
        CHECK(desk.type("rollout web v2 --steps 10,100 --every 1m\n") ==
              "10 % of the callers of web get v2\n");
        CHECK(desk.wait(59s).empty());
        CHECK(desk.wait(2s) == "100 % of the callers of web get v2\n");
        CHECK(desk.wait(61s) == "web: 100 % of the callers have v2\n\n");
        CHECK(web.splits ==
              std::vector<std::string>{"split=v1:9000,v2:1000", "split=v1:0,v2:10000"});
    }

    TEST_CASE("rollout: goes back when too many requests fail") {
        Rollout web;
        web.failing = 3;
        Desk desk([&](const Request& request) { return web.answer(request); });
        desk.type("rollout web v2 --every 1m\n");
        CHECK(desk.wait(30s) ==
              "error: rollout of web: failed: 3 of 100 requests to v2 failed, so the old split is "
              "back\n\n");
        CHECK(web.splits == std::vector<std::string>{"split=v1:9900,v2:100", "split=v1:1,v2:0"});
    }

    TEST_CASE("rollout: needs an instance of the new version") {
        Rollout web;
        Desk desk([&](const Request& request) { return web.answer(request); });
        CHECK(
            desk.type("rollout web v3\n") ==
            "error: rollout of web: no-instance: no instance that is up has the version v3: start "
            "one first\n\n");
        CHECK(desk.type("rollout web v2 --steps 5,4\n").starts_with("error: "));
        CHECK(web.splits.empty());
    }

    TEST_CASE("drain: shows what it waits for, and says when it is done") {
        int asked = 0;
        Desk desk([&asked](const Request& request) -> Answer {
            if (asked == 4 && request.name == "policy") {
                return base::Error{"timeout", "the check of the split may fail"};
            }
            CHECK(request.name == "drain");
            CHECK(request.args.is_null() == (asked > 0));
            const bool done = ++asked > 3;
            return Json{{"services",
                         {{{"name", "web"},
                           {"state", done ? "drained" : "draining"},
                           {"instances", 2u},
                           {"queuedBytes", 1'536u}}}}};
        });
        std::string said = desk.type("drain web\n");
        said += desk.wait(1s);
        CHECK(said ==
              "draining web (2 instances, 1.5 KiB queued) at machine-a\n"
              "web is drained at machine-a\n\n");
        CHECK(asked == 4);
    }

    TEST_CASE("drain: prints why the router refused") {
        Desk desk([](const Request&) -> Answer {
            return base::Error{"forbidden", "user 7 may not change this router"};
        });
        CHECK(desk.type("drain all\n") ==
              "error: drain of router@machine-a: forbidden: user 7 may not change this router\n\n");
        CHECK(desk.requests[0].request.args == Json{{"all", true}});
    }

    TEST_CASE("drain: gives up after its timeout") {
        Desk desk([](const Request&) -> Answer {
            return Json{{"services", {{{"name", "web"}, {"state", "draining"}}}}};
        });
        desk.type("drain web\n");
        CHECK(desk.wait(31s).find("timeout: not drained in time") != std::string::npos);
        CHECK(desk.session().idle());
    }

    TEST_CASE("events: shows the last events, then new ones, until the next line") {
        Desk desk;
        CHECK(desk.type("events\n") == "events of machine-a, info and above; Enter ends it\n");
        REQUIRE(desk.requests.size() == 1);
        CHECK(desk.requests[0].request.args == json(R"({"level":"info","limit":10})"));
        desk.say(desk.requests[0].id, events({event(7, "info", "link up")}, 9));
        std::string line = desk.settle();
        CHECK(line.substr(8) == " link up peer=machine-b why=\"closed by it\"\n");
        desk.wait(20ms);
        REQUIRE(desk.requests.size() == 2);
        CHECK(desk.requests[1].request.args ==
              json(R"({"level":"info","after":9,"limit":200,"waitMs":25000})"));
        CHECK(desk.requests[1].request.timeout > 25s);
        desk.say(desk.requests[1].id, events({event(10, "info", "link down")}, 10, 3));
        line = desk.settle();
        CHECK(line.starts_with("3 events lost\n"));
        CHECK(line.find(" link down peer=") != std::string::npos);
        CHECK(desk.type("help quit\n") == "\nquit\n  Ends\n\n");
        CHECK(desk.session().idle());
        CHECK(desk.wait(1h).empty());
        CHECK(desk.requests.size() == 2);
    }

    TEST_CASE("events: an empty line or the end of input ends it") {
        Desk desk;
        desk.type("events warning\n");
        CHECK(desk.requests[0].request.args["level"] == "warning");
        CHECK(desk.type("\n") == "\n");
        CHECK(desk.session().idle());
        desk.type("events\n");
        desk.session().on_end(desk.moment());
        CHECK(desk.session().ended());
    }

    TEST_CASE("events: a slow reader loses events, and is told how many") {
        Desk desk;
        desk.type("events\n");
        desk.say(desk.requests[0].id, events({}, 0));
        desk.wait(20ms);
        std::uint64_t number = 0;
        std::uint64_t given = 0;
        for (int i = 0; i < 100; ++i) {
            Json page = Json::array();
            for (int n = 0; n < 200; ++n) {
                page.push_back(event(++number, "info", "something that happens"));
            }
            REQUIRE(desk.requests.size() == static_cast<std::size_t>(i) + 2);
            desk.say(desk.requests.back().id, Json{{"events", page}, {"next", number}});
            given += 200;
            CHECK(desk.session().output_size() < DebugSession::output + 4'096);
            // Calls the session as the event loop would. Nobody reads the output.
            const base::Instant wake = desk.session().wake_at();
            if (wake == base::never || desk.session().output_size() >= DebugSession::output) {
                break;  // it asks for no more events
            }
            desk.session().on_time({wake, desk.moment().wall});
            desk.answer();
        }
        const std::string text = desk.settle();
        CHECK(text.find(" events lost\n") != std::string::npos);
        std::uint64_t lines = 0;
        for (std::size_t at = text.find("happens"); at != std::string::npos;
             at = text.find("happens", at + 1)) {
            ++lines;
        }
        CHECK(lines + desk.session().counters().lost == given);
    }

    TEST_CASE("events: asks again when a router is gone for a while") {
        bool gone = false;
        int refused = 0;
        Desk desk([&](const Request& request) -> Answer {
            if (gone) {
                ++refused;
                return base::Error{"no-route", "no way there"};
            }
            return request.args.contains("after") && refused == 0
                       ? Answer()
                       : Answer(events({event(1, "info", "link up")}, 1));
        });
        desk.type("at machine-c\n");
        desk.type("events\n");
        desk.wait(1s);
        gone = true;
        std::string said = desk.wait(60s);
        CHECK(refused > 5);
        CHECK(said.find("error: events of router@machine-c: timeout: ") != std::string::npos);
        CHECK(said.find("error:", said.find("error:") + 1) == std::string::npos);  // only once
        gone = false;
        said = desk.wait(2s);
        CHECK(said.starts_with("router@machine-c answers again\n"));
    }

    TEST_CASE("events: fails if the router has no events") {
        Desk desk([](const Request&) -> Answer {
            return base::Error{"bad-envelope", "there is no request `events`"};
        });
        CHECK(desk.type("events\n")
                  .ends_with("error: events of router@machine-a: bad-envelope: there is no request "
                             "`events`\n\n"));
        CHECK(desk.session().idle());
    }

    TEST_CASE("log: changes the level of this session only, and for a limited time") {
        Desk desk;
        CHECK(desk.type("log\n") == "events from info on: `events` shows them\n\n");
        CHECK(desk.type("log debug for 60s\n") ==
              "events from debug on, for 1 min: `events` shows them\n\n");
        CHECK(desk.requests.empty());  // this sends no request
        desk.type("events\n");
        CHECK(desk.requests[0].request.args["level"] == "debug");
        desk.say(desk.requests[0].id, events({}, 4));
        desk.wait(20ms);
        REQUIRE(desk.requests.size() == 2);
        desk.wait(55s);
        const auto parked = desk.requests.back();
        CHECK(parked.request.args["level"] == "debug");
        desk.wait(5s);  // the 60 s end while the router holds this request
        desk.say(parked.id, events({event(5, "debug", "dialled"), event(6, "info", "link up")}, 6));
        const std::string said = desk.settle();
        CHECK(said.find("dialled") == std::string::npos);
        CHECK(said.find("link up") != std::string::npos);
        desk.type("\n");
        CHECK(desk.type("log\n") == "events from info on: `events` shows them\n\n");
    }

    TEST_CASE("history: shows each change with the local time") {
        Desk desk([](const Request& request) -> Answer {
            CHECK(request.args["of"] == "web");
            CHECK(request.args["limit"] == 7);
            return json(R"({"reachMs":5000,"changes":[{"number":1,"ageMs":1000,
                "machineId":"machine-b","service":"web","change":"up"}]})");
        });
        const std::string said = desk.type("history web 7\n");
        CHECK(said.find("machine-b") != std::string::npos);
        CHECK(said.find(timestamp(desk.moment().wall - 1s).substr(11, 12)) != std::string::npos);
        CHECK(desk.type("history web none\n").starts_with("error: expected how many changes"));
    }

    TEST_CASE("answers to an interrupted command are ignored") {
        Desk desk;
        desk.type("ping web 100\n");
        desk.session().interrupt(desk.moment());
        CHECK(desk.settle() == "\n");
        CHECK(desk.session().idle());
        CHECK(desk.wait(1h).empty());
    }
}

}  // namespace jetway::console
