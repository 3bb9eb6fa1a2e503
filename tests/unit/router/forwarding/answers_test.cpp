// Answers can't be taken for requests, and two services that answer each other's answers are found.
#include "router/guards/answer_watch.h"
#include "tests/unit/router/mesh.h"

namespace jetway::router::testing {

namespace {

Bytes id_of(const Got& got) {
    return {got.view().id.begin(), got.view().id.end()};
}

Bytes in_reply_to_of(const Got& got) {
    return {got.view().in_reply_to.begin(), got.view().in_reply_to.end()};
}

const Bytes zero = {0};

}  // namespace

TEST_SUITE("router.answers") {
    TEST_CASE("an answer waits a moment for the route back to its caller") {
        Mesh mesh;
        mesh.add("a");
        Peer& gpu = mesh.service("a", {"gpu"});
        for (const std::string_view caller : {"echo@b", "echo@gone"}) {
            envelope::EnvelopeFields answer = fields(caller);
            answer.in_reply_to = zero;
            gpu.send(answer);
        }
        CHECK(refused(mesh, Refusal::no_route) == 0);
        mesh.add("b", {"a"});
        mesh.wait(seconds(1));
        CHECK(mesh["b"].forwarding().counters.by_loopback == 1);
        CHECK(refused(mesh, Refusal::no_route) == 1);
    }

    TEST_CASE("replyTo can't name a router") {
        Mesh mesh;
        mesh.add("a");
        Peer& gpu = mesh.service("a", {"gpu"});
        Peer& asker = mesh.service("a");
        for (const std::string_view to : {"router", "router@a", "router@b"}) {
            CAPTURE(to);
            asker.send(fields("gpu", {}, to));
            CHECK(asker.error() == "bad-envelope");
        }
        CHECK(gpu.envelopes().empty());
    }

    TEST_CASE("a request with replyTo and without id gets the id 0") {
        Mesh mesh;
        mesh.add("a");
        Peer& gpu = mesh.service("a", {"gpu"});
        Peer& asker = mesh.service("a");
        const Bytes seven = number(7);
        envelope::EnvelopeFields said = fields("gpu", {}, "gpu");
        asker.send(said);
        said.id = seven;
        asker.send(said);
        said.id = {};
        said.in_reply_to = seven;
        asker.send(said);
        asker.send(fields("gpu"));
        const std::vector<Got> got = gpu.envelopes();
        REQUIRE(got.size() == 4);
        CHECK(id_of(got[0]) == zero);
        CHECK(got[0].source() == asker.address());
        CHECK(id_of(got[1]) == seven);
        CHECK(id_of(got[2]).empty());
        CHECK(id_of(got[3]).empty());
    }

    TEST_CASE("echo, a router and a trace answer a request without id with inReplyTo 0") {
        Mesh mesh;
        mesh.add("a");
        mesh.service("a", {"gpu"});
        Peer& asker = mesh.service("a");
        const Bytes status = request("status");
        envelope::EnvelopeFields question = fields("router");
        question.data = status;
        asker.send(question);
        CHECK(in_reply_to_of(asker.only()) == zero);
        const Bytes change = request("register");  // it doesn't wait for its turn
        question.data = change;
        asker.send(question);
        CHECK(in_reply_to_of(asker.only()) == zero);
        asker.send(fields("echo"));
        CHECK(in_reply_to_of(asker.only()) == zero);
        asker.send(fields("gpu", {}, asker.address()), flag::trace);
        CHECK(in_reply_to_of(asker.only()) == zero);
    }

    TEST_CASE("what a neighbour sends is checked again") {
        Mesh mesh;
        mesh.add("a");
        Peer& gpu = mesh.service("a", {"gpu"});
        Peer& b = mesh.connect("a", Entry::network_listener);
        b.hello_router("b");
        mesh.run();
        b.send(fields("gpu@a", "x@b", "router@a"), 0, 9, "a");
        CHECK(gpu.envelopes().empty());
        CHECK(mesh["a"]
                  .forwarding()
                  .counters.refused[static_cast<std::size_t>(Refusal::bad_envelope)] == 1);
        b.send(fields("gpu@a", "router@a"), 0, 9, "a");
        CHECK(in_reply_to_of(gpu.only()) == zero);
        b.send(fields("gpu@a", "x@b", "y@b"), 0, 9, "a");
        CHECK(id_of(gpu.only()) == zero);
        b.send(fields("gpu@a", "router-maker@b"), 0, 9, "a");
        CHECK(in_reply_to_of(gpu.only()).empty());
    }
}

TEST_SUITE("router.answer_watch") {
    TEST_CASE("only fast pairs that both ask, or both answer, with the same data are found") {
        struct Case {
            const char* what;
            envelope::EnvelopeView sent;
            envelope::EnvelopeView delivered;
            base::Duration took;
            std::uint64_t found;
        };
        const Bytes one = text("one");
        const Bytes two = text("two");
        const auto view = [](std::string_view from, std::string_view to, const Bytes& data,
                             bool answer) {
            envelope::EnvelopeView made;
            made.source = from;
            made.destination = to;
            made.data = data;
            made.in_reply_to = answer ? base::ByteView(zero) : base::ByteView();
            return made;
        };
        const envelope::EnvelopeView there = view("x@a", "y@a", one, false);
        const envelope::EnvelopeView back = view("y@a", "x@a", one, false);
        const std::vector<Case> cases = {
            {"neither has inReplyTo", there, back, seconds(1), 1},
            {"both have it", view("x@a", "y@a", one, true), view("y@a", "x@a", one, true),
             seconds(1), 1},
            {"a service and itself", view("x@a", "x@a", one, false), view("x@a", "x@a", one, false),
             seconds(1), 1},
            {"a request and its answer", there, view("y@a", "x@a", one, true), seconds(1), 0},
            {"other data", there, view("y@a", "x@a", two, false), seconds(1), 0},
            {"another service", there, view("z@a", "x@a", one, false), seconds(1), 0},
            {"slow", there, back, seconds(60), 0},
        };
        const base::Instant now{seconds(1'000)};
        for (const Case& one_case : cases) {
            CAPTURE(one_case.what);
            AnswerWatch watch;
            watch.begin(5, one_case.sent, one_case.took, now);
            if (watch.watches(5)) {
                watch.on_delivered(one_case.delivered, now);
            }
            CHECK(watch.found() == one_case.found);
            CHECK(watch.take_reports().size() == one_case.found);
        }
        AnswerWatch late;
        late.begin(5, there, seconds(1), now);
        late.on_delivered(back, now + seconds(2));
        CHECK(late.found() == 0);
        CHECK_FALSE(late.watches(5));
    }

    TEST_CASE("two echoing services are reported once in ten seconds, with their names") {
        Mesh mesh;
        mesh.add("a");
        Peer& x = mesh.service("a", {"x"});
        Peer& y = mesh.service("a", {"y"});
        for (std::uint64_t i = 0; i < 4 * AnswerWatch::every; ++i) {
            x.send(fields("y@a", "x@a"));
            y.send(fields("x@a", "y@a"));
            if (i % 256 == 0) {
                mesh.run();
            }
        }
        mesh.run();
        std::vector<base::Report> found = mesh.reports("a");
        std::erase_if(found, [](const base::Report& report) {
            return report.event != "answers without end";
        });
        REQUIRE(found.size() == 1);
        CHECK(found[0].fields[0].second.substr(1) == "@a");
        CHECK(found[0].fields[1].second.substr(1) == "@a");
    }
}

}  // namespace jetway::router::testing
