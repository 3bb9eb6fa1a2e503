// The metrics of services, and the sampling of traces. tests/system/e2e/observing/test_tracing.py reads the spans.
#include "tests/unit/router/mesh.h"

namespace jetway::router::testing {

namespace {

ServiceMeter meter_at(Mesh& mesh, const std::string& machine, std::string_view service) {
    return mesh[machine].calls().meters().read(mesh.now).at(service);
}

// Sends a request, and returns it as the service gets it.
Got ask_for(Mesh& mesh, Peer& caller, Peer& service, std::uint64_t id) {
    const Bytes raw_id = number(id);
    envelope::EnvelopeFields request = fields("db");
    request.id = raw_id;
    request.timeout_ms = 1'000;
    caller.send(request);
    mesh.run();
    return service.only();
}

void answer_to(Mesh& mesh, Peer& service, const Got& request,
               const envelope::ErrorFields* error = nullptr) {
    envelope::EnvelopeFields answer = fields(request.view().source);
    answer.in_reply_to = request.view().id;
    answer.error = error;
    service.send(answer);
    mesh.run();
}

std::function<void(Options&)> sampling(std::uint32_t per_million,
                                       std::size_t max_rate = 1'000'000) {
    return [=](Options& options) { options.tracing = {"http://collector", per_million, max_rate}; };
}

// How many of these messages from a to c arrive with a context.
std::size_t sampled_of(Mesh& mesh, int messages) {
    Peer& db = mesh.service("c", {"db"});
    Peer& caller = mesh.service("a");
    mesh.wait(seconds(1));
    std::size_t sampled = 0;
    for (int i = 0; i < messages; ++i) {
        caller.send(fields("db"));
        mesh.run();
        const Got got = db.only();
        CHECK((got.flags & flag::sampled) == 0);
        sampled += tracing::read_sampled(envelope::find_header(got.view().headers, "traceparent"))
                       ? 1U
                       : 0U;
    }
    return sampled;
}

}  // namespace

TEST_SUITE("router.observing") {
    TEST_CASE("a request counts once, with its time and its outcome") {
        Mesh mesh;
        line(mesh);
        Peer& db = mesh.service("c", {"db"});
        Peer& caller = mesh.service("a");
        mesh.wait(seconds(1));
        const Got slow = ask_for(mesh, caller, db, 1);
        const Got late = ask_for(mesh, caller, db, 2);
        ask_for(mesh, caller, db, 3);
        const envelope::ErrorFields error{"failed", "no", "c", "db"};
        answer_to(mesh, db, ask_for(mesh, caller, db, 4), &error);
        mesh.wait(milliseconds(300));
        answer_to(mesh, db, slow);
        CHECK(meter_at(mesh, "c", "db").figures.total(Figure::timed_out) == 0);
        mesh.wait(seconds(1));
        CHECK(meter_at(mesh, "c", "db").figures.total(Figure::timed_out) == 2);
        answer_to(mesh, db, late);

        const ServiceMeter meter = meter_at(mesh, "c", "db");
        CHECK(meter.requests() == 4);
        CHECK(meter.figures.total(Figure::failed) == 1);
        CHECK(meter.figures.total(Figure::timed_out) == 2);
        CHECK(meter.response_time.sum() == 300'000 + 1'300'000);
        CHECK(meter.bytes_in == 4 * slow.body.size());
        CHECK(meter.bytes_out > 0);
        CHECK(mesh["a"].calls().meters().read(mesh.now).empty());
        CHECK(mesh["b"].calls().meters().read(mesh.now).empty());
    }

    TEST_CASE("calls to a service that has crashed are errors at the caller's router") {
        Mesh mesh;
        line(mesh);
        Peer& db = mesh.service("c", {"db"});
        Peer& caller = mesh.service("a");
        mesh.wait(seconds(1));
        ask_for(mesh, caller, db, 1);
        db.hang_up();
        mesh.wait(seconds(30));
        caller.send("db");
        mesh.wait(seconds(30));
        CHECK(meter_at(mesh, "a", "db").figures.total(Figure::refused) == 1);
    }

    TEST_CASE("the refusal of a late answer is no request") {
        Mesh mesh;
        mesh.add("a");
        Peer& db = mesh.service("a", {"db"});
        Peer& caller = mesh.service("a");
        const Got request = ask_for(mesh, caller, db, 1);
        caller.hang_up();
        mesh.run();
        envelope::EnvelopeFields answer = fields(request.view().source, "db@a");
        answer.in_reply_to = request.view().id;
        db.send(answer);
        mesh.run();
        CHECK(!db.error().empty());
        CHECK(meter_at(mesh, "a", "db").requests() == 1);
    }

    TEST_CASE("the number of meters is bounded, and one of a service that is gone makes room") {
        Mesh mesh;
        mesh.add("a", {}, [](Options& options) { options.metered_services = 2; });
        Peer& services = mesh.service("a", {"one", "two", "three", "four", "five"});
        Peer& caller = mesh.service("a");
        const auto names_after = [&](std::initializer_list<const char*> destinations) {
            for (const char* destination : destinations) {
                caller.send(destination);
            }
            mesh.wait(seconds(30));
            std::string names;
            for (const auto& [name, meter] : mesh["a"].calls().meters().read(mesh.now)) {
                names.append(name).append("=").append(std::to_string(meter.requests())).append(" ");
            }
            return names;
        };
        CHECK(names_after({"invented", "one", "two", "three", "four"}) ==
              "(others)=2 one=1 two=1 ");
        services.detach({"one"});
        mesh.wait(seconds(30));
        CHECK(names_after({"one"}) == "(others)=2 one=2 two=1 ");
        CHECK(meter_at(mesh, "a", "one").figures.total(Figure::refused) == 1);
        CHECK(names_after({"five"}) == "(others)=2 five=1 two=1 ");
    }

    TEST_CASE("a misspelt name has a meter only while there is room, and loses it first") {
        Mesh mesh;
        mesh.add("a", {}, [](Options& options) { options.metered_services = 2; });
        mesh.service("a", {"db"});
        Peer& caller = mesh.service("a");
        for (const char* name : {"one", "one", "router@b", "client-7@a", "two", "three", "db"}) {
            caller.send(name);
            mesh.wait(seconds(30));
        }
        const auto meters = mesh["a"].calls().meters().read(mesh.now);
        REQUIRE(meters.size() == 2);
        CHECK(meters.at("db").delivered == 1);
        CHECK(meters.at("two").refusals[static_cast<std::size_t>(Refusal::no_route)] == 1);
        CHECK_FALSE(meters.at("two").is_offered);
    }

    TEST_CASE("recent figures have the last 30 s, and nothing that is older than 90 s") {
        for (const int interval : {1, 7, 29, 31, 59, 61, 200}) {
            Figures figures;
            const base::Instant start = base::Instant{} + seconds(1'000);
            for (int now = 0; now < 1'000; ++now) {
                if (now % interval == 0) {
                    figures.add(Figure::handled, 1, start + seconds(now));
                }
                const auto within = [&](int age) {
                    return static_cast<std::uint64_t>(now / interval + 1 -
                                                      (now < age ? 0 : (now - age) / interval + 1));
                };
                const std::uint64_t recent = figures.recent(Figure::handled, start + seconds(now));
                REQUIRE(recent >= within(30));
                REQUIRE(recent <= within(90));
            }
        }
    }

    TEST_CASE("a machine that has lost its route is remembered for a day, with its services") {
        Mesh mesh;
        line(mesh);
        mesh.service("c", {"db"});
        mesh.wait(seconds(1));
        mesh.kill("c");
        mesh.wait(seconds(60));
        const Reachability& machines = mesh["a"].forwarding().availability.machines();
        CHECK(machines.absent(mesh.now + std::chrono::hours(23)).at("c").services ==
              std::vector<std::string>{"db"});
        CHECK(machines.absent(mesh.now + std::chrono::hours(24)).empty());
    }

    TEST_CASE("each router on the path has a span for the sampled share") {
        Mesh mesh;
        line(mesh, sampling(100'000), sampling(100'000));
        const std::size_t sampled = sampled_of(mesh, 2'000);
        CHECK(sampled > 150);
        CHECK(sampled < 250);
        for (const char* machine : {"a", "b", "c"}) {
            CHECK(mesh[machine].tracer().queue().size() == sampled);
        }
    }

    TEST_CASE("a router starts at most max_rate traces in a second") {
        Mesh mesh;
        line(mesh, sampling(tracing::million, 7));
        CHECK(sampled_of(mesh, 100) == 7);
        CHECK(mesh["b"].tracer().queue().size() == 0);
    }

    TEST_CASE("only the first router starts a trace") {
        Mesh mesh;
        line(mesh, sampling(0), sampling(tracing::million));
        CHECK(sampled_of(mesh, 100) == 0);
    }
}

}  // namespace jetway::router::testing
