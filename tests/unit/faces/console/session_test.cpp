#include <doctest/doctest.h>

#include "faces/console/debug_session.h"
#include "faces/console/text.h"
#include "faces/console/verbs.h"
#include "tests/unit/faces/console/desk.h"

namespace jetway::console {

using namespace tests;

namespace {

base::Result<Json> routes_here() {
    return json(R"({"schema":"jetway.routes/1","machineId":"machine-a","routes":[
        {"service":"gpu-server","machineId":"machine-c","terminal":"to-machine-c",
         "via":"machine-a→machine-c","hops":1,"cost":1,"state":"selected","origin":"gossip",
         "health":"up"},
        {"service":"pty-server","machineId":"machine-a","terminal":"local","via":null,
         "hops":0,"cost":0,"state":"selected","origin":"local","health":"up"}]})");
}

Desk::Router answers(base::Result<Json> answer) {
    return [answer](const Request&) { return std::optional(answer); };
}

}  // namespace

TEST_SUITE("console.session") {
    TEST_CASE("a line is answered with a table and an empty line") {
        Desk desk(answers(routes_here()));
        CHECK(
            desk.type("routes\n") ==
            "SERVICE     MACHINE    TERMINAL      VIA                  HOPS  COST  STATE     "
            "HEALTH  ORIGIN\n"
            "gpu-server  machine-c  to-machine-c  machine-a→machine-c     1     1  selected  up   "
            "   gossip\n"
            "pty-server  machine-a  local         -                       0     0  selected  up   "
            "   local\n\n");
        REQUIRE(desk.requests.size() == 1);
        CHECK(desk.requests[0].request.name == "routes");
        CHECK(desk.requests[0].request.machine == "machine-a");
        CHECK(desk.requests[0].request.args == Json{{"all", false}});
        CHECK(desk.session().idle());
    }

    TEST_CASE("routes of one service, and with alternatives") {
        Desk desk(answers(routes_here()));
        const std::string text = desk.type("routes all pty-server\n");
        CHECK(text.find("gpu-server") == std::string::npos);
        CHECK(text.find("pty-server  machine-a  local") != std::string::npos);
        CHECK(desk.requests[0].request.args == Json{{"all", true}});
        CHECK(desk.type("routes web\n") == "no route to `web` is known here\n\n");
    }

    TEST_CASE("a wrong line is answered with what was probably meant") {
        Desk desk;
        struct Case {
            const char* line;
            const char* answer;
        };
        const Case cases[] = {
            {"statsu",
             "error: there is no subcommand `statsu`: did you mean `status`?; `help` lists "
             "them\n\n"},
            {"explain", "error: expected `explain DEST`\n\n"},
            {"explain a@b@c",
             "error: expected service, service@machine or service@*, not `a@b@c`"
             "\n\n"},
            {"status --jsn", "error: status has no option `--jsn`: did you mean `--json`?\n\n"},
            {"explain web --source", "error: expected a value after --source\n\n"},
            {"ping web@*", "error: ping goes to one machine: name it, or leave @* out\n\n"},
            {"log verbose",
             "error: there is no level `verbose`: expected one of `debug`, `info`, `warning`, "
             "`error`\n\n"},
            {"log debug for ever", "error: expected `log LEVEL for 60s`, and at most 24h\n\n"},
            {"log debug for 25h", "error: expected `log LEVEL for 60s`, and at most 24h\n\n"},
            {"at a@b", "error: expected the name of a machine, not `a@b`\n\n"},
            {"", "machine-a: `help` lists the subcommands\n\n"},
        };
        for (const Case& one : cases) {
            INFO(one.line);
            CHECK(desk.type(one.line + std::string("\n")) == one.answer);
        }
        CHECK(desk.requests.empty());
        CHECK(desk.session().counters().lines == std::size(cases));
        CHECK(desk.session().counters().refused == std::size(cases) - 1);
    }

    TEST_CASE("every verb has a help text, and `help` lists all verbs") {
        Desk desk;
        const std::string all = desk.type("help\n");
        for (const Verb& verb : verbs()) {
            CHECK(all.find("  " + std::string(verb.usage())) != std::string::npos);
            CHECK(desk.type("help " + std::string(verb.name) + "\n")
                      .starts_with(std::string(verb.usage()) + "\n"));
        }
        CHECK(desk.type("help rotues\n").find("did you mean `routes`?") != std::string::npos);
    }

    TEST_CASE("error messages escape what was typed") {
        Desk desk;
        const std::string answer = desk.type("\x1b[2J\x07\xff\xff\xfe\n");
        CHECK(answer.find('\x1b') == std::string::npos);
        CHECK(answer.find("`\\x1b[2J\\x07\\xff\\xfe`") != std::string::npos);
        CHECK(is_utf8(answer));
    }

    TEST_CASE("answers and errors of routers are made printable") {
        Desk desk([](const Request& request) -> std::optional<base::Result<Json>> {
            if (request.name == "status") {
                return base::Error{"no-route", "\x1b[31m\nred"};
            }
            return json(R"({"routes":[{"service":"[H\n"}]})");
        });
        for (const char* line : {"status\n", "routes\n"}) {
            std::string answer = desk.type(line);
            REQUIRE(answer.ends_with("\n\n"));
            std::erase(answer, '\n');
            CHECK(printable(answer) == answer);
        }
    }

    TEST_CASE("after an error of the router the next line is answered") {
        Desk desk(answers(base::Error{"no-route", "no way to machine-c"}));
        CHECK(desk.type("at machine-c\nstatus\nhelp quit\n") ==
              "at machine-c\n\nerror: status of router@machine-c: no-route: no way to machine-c\n\n"
              "quit\n  Ends\n\n");
        CHECK(desk.requests[0].request.machine == "machine-c");
        CHECK(desk.type("at\n") == "at machine-a\n\n");
        desk.type("status\n");
        CHECK(desk.requests[1].request.machine == "machine-a");
    }

    TEST_CASE("lines wait for the answer before them") {
        Desk desk;  // answers nothing
        CHECK(desk.type("status\nhelp quit\nstatus\n").empty());
        REQUIRE(desk.requests.size() == 1);
        desk.say(desk.requests[0].id, json("{}"));
        CHECK(desk.settle().ends_with("quit\n  Ends\n\n"));
        CHECK(desk.requests.size() == 2);
    }

    TEST_CASE("a request times out after 5 s, and a later answer is ignored") {
        Desk desk;
        desk.type("status\n");
        CHECK(desk.wait(4s).empty());
        CHECK(desk.wait(2s) ==
              "error: status of router@machine-a: timeout: no answer came from "
              "router@machine-a\n\n");
        desk.say(desk.requests[0].id, json("{}"));
        CHECK(desk.settle().empty());
        CHECK(desk.session().idle());
    }

    TEST_CASE("an idle session needs no timer, and goes on after an hour") {
        Desk desk(answers(routes_here()));
        CHECK(desk.wait(1h).empty());
        CHECK(desk.wakes == 0);
        CHECK(desk.session().wake_at() == base::never);
        CHECK_FALSE(desk.session().ended());
        CHECK(desk.type("routes\n").starts_with("SERVICE"));
    }

    TEST_CASE("a line of a megabyte is one error, and is not kept") {
        Desk desk;
        std::string said;
        for (int i = 0; i < 16; ++i) {
            said += desk.type(std::string(65'536, 'x'));
            CHECK(desk.session().wants_input());
        }
        CHECK(said == "error: a line has at most 4096 bytes: this one is left out to its end\n\n");
        CHECK(desk.type("\nhelp quit\n") == "quit\n  Ends\n\n");
    }

    TEST_CASE("a client that doesn't read is no longer read from, and loses no answer") {
        Desk desk;
        const DebugSession::Moment moment = desk.moment();
        std::size_t typed = 0;
        while (desk.session().wants_input()) {
            desk.session().on_bytes(base::as_bytes("help\n"), moment);
            ++typed;
            REQUIRE(typed < 100'000);
        }
        CHECK(desk.session().output_size() < DebugSession::output + 4'096);
        std::string all;
        for (std::string some = desk.session().take_output(moment); !some.empty();
             some = desk.session().take_output(moment)) {
            CHECK(some.size() < DebugSession::output + 4'096);
            all += some;
        }
        std::size_t answers = 0;
        for (std::size_t at = all.find("quit"); at != std::string::npos;
             at = all.find("quit", at + 1)) {
            ++answers;
        }
        CHECK(answers == typed);
        CHECK(desk.session().wants_input());
    }

    TEST_CASE("`prompt` shows a prompt with the machine that is asked") {
        Desk desk;
        CHECK(desk.type("prompt\n") == "machine-a> ");
        CHECK(desk.type("at machine-c\n") == "machine-c> ");
        CHECK(desk.type("\n") == "machine-c> ");
        CHECK(desk.type("prompt off\n") == "\n");
    }

    TEST_CASE("after the end of input, the session answers what was typed and ends") {
        Desk desk;
        desk.session().on_bytes(base::as_bytes("status\nhelp quit"), desk.moment());
        desk.session().on_end(desk.moment());
        CHECK_FALSE(desk.session().ended());
        desk.answer();
        REQUIRE(desk.requests.size() == 1);
        desk.say(desk.requests[0].id, json("{}"));
        CHECK(desk.session().ended());
        CHECK(desk.settle().ends_with("quit\n  Ends\n\n"));
    }

    TEST_CASE("`quit` ends the session, and later lines are ignored") {
        Desk desk;
        CHECK(desk.type("quit\nhelp\n").empty());
        CHECK(desk.session().ended());
        CHECK_FALSE(desk.session().wants_input());
    }

    TEST_CASE("without the token only `help` works") {
        Desk::Router router = answers(json("{}"));
        const auto check = [](std::string_view token) { return token == "open sesame"; };
        Desk desk(router, {.machine = "machine-a", .check_token = check});
        CHECK(desk.type("status\n") ==
              "error: this terminal asks for a token: type `token TEXT` first\n\n");
        CHECK(desk.type("help\n").find("routes") != std::string::npos);
        CHECK(desk.requests.empty());
        CHECK(desk.type("token wrong\nstatus\n") ==
              "error: forbidden: this terminal asks for a token: expected the one of the "
              "deployment\n\n");
        CHECK(desk.session().ended());
        Desk right(router, {.machine = "machine-a", .check_token = [](std::string_view token) {
                                return token == "sesame";
                            }});
        CHECK(right.type("token sesame\n") == "\n");
        CHECK(right.type("status\n").starts_with("machine"));
    }

    TEST_CASE("--json prints the answer as one line") {
        Desk desk(answers(json(R"({"schema":"jetway.status/1","machineId":"machine-a"})")));
        CHECK(desk.type("status --json\n") ==
              "{\"schema\":\"jetway.status/1\",\"machineId\":\"machine-a\"}\n\n");
    }

    TEST_CASE("telnet gets the timing mark that it waits for after Ctrl-C") {
        Desk desk;
        desk.type("events\n");
        CHECK(desk.type("\xff\xf4\xff\xfd\x06").ends_with("\xff\xfb\x06\n"));
        CHECK(desk.type("at b\n") == "at b\n\n");
    }
}

}  // namespace jetway::console
