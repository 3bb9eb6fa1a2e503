// The decisions about byte streams, in a simulated line of three routers: m0, m1 and m2.
#include "router/stream_ends/stream_ends.h"

#include <doctest/doctest.h>

#include <list>

#include "sim/world/world.h"
#include "tests/unit/router/asking.h"

namespace jetway::router::testing {

namespace {

struct Talker final : streams::Handler {
    void on_opened() override { is_reached = true; }
    void on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>*) override {
        heard += base::as_text(bytes);
        end->passed_on(bytes.size());
    }
    void on_end() override { has_heard_end = true; }
    void on_room() override {}
    void on_finished() override { outcome = "finished"; }
    void on_broken(const base::Error& why) override { outcome = why.code; }

    std::shared_ptr<StreamEnd> end;
    std::string heard;
    std::string outcome;  // `finished`, or the code of the error
    bool is_reached = false;
    bool has_heard_end = false;
};

Options only_m0_calls_db() {
    Options options;
    options.access.rules = {{"db", std::vector<std::string>{"m0"}, std::vector<std::string>{"m2"}}};
    return options;
}

// m1 and m2 have an instance of `web`, and m2 one of `db`.
struct ThreeEnds {
    using Change = std::function<void(sim::Topology&)>;

    static sim::Topology line(const Change& change) {
        base::Random random(1);
        sim::Topology topology = *sim::make_topology("line", 3, random);
        topology.machines[1].servers = {"web"};
        topology.machines[2].servers = {"web", "db"};
        if (change) {
            change(topology);
        }
        return topology;
    }

    explicit ThreeEnds(const Options& options = {}, const Change& change = {})
        : world(line(change), options, 1) {
        for (const char* service : {"web", "db"}) {
            world.serve(service, [this](sim::HostId host, const StreamEnds::Incoming& incoming) {
                if (refusing.contains(host)) {
                    return at(host).on_dial_failed(*incoming.end, {"ECONNREFUSED", "closed"});
                }
                Talker& server = servers.emplace_back();
                server.end = incoming.end;
                CHECK(at(host).accept(*incoming.end, server));
            });
        }
        for (sim::HostId host = 0; host < world.hosts(); ++host) {
            world.start(host, 1);
        }
        settle();
    }

    StreamEnds& at(sim::HostId host) { return world.host(host).router->stream_ends(world.now()); }
    void settle() {
        for (sim::HostId host = 0; host < world.hosts(); ++host) {
            world.turn(host);
        }
        world.run_until(world.now() + std::chrono::seconds(2));
    }
    template <typename Open>
    Talker& start(const Open& open) {
        Talker& caller = callers.emplace_back();
        const StreamEnds::Opened end = open(caller);
        end ? void(caller.end = *end) : caller.on_broken(end.error());
        return caller;
    }
    Talker& connect(sim::HostId host, const std::string& to, const std::string& owner = "user 1") {
        return start([&](Talker& caller) { return at(host).connect(to, {owner}, caller); });
    }
    void say(Talker& talker, const std::string& text) {
        talker.end->send(base::as_bytes(text), nullptr, world.now());
    }

    sim::World world;
    std::set<sim::HostId> refusing;
    std::list<Talker> callers;
    std::list<Talker> servers;
};

}  // namespace

TEST_SUITE("router.stream_ends") {
    TEST_CASE(
        "a refused connection goes on to another instance, with its first bytes and its end") {
        ThreeEnds mesh;
        mesh.refusing = {1};
        Talker& caller = mesh.connect(0, "web");
        CHECK(caller.end->use().machine == "m1");
        mesh.say(caller, "hello");
        caller.end->end(mesh.world.now());
        mesh.settle();
        REQUIRE(mesh.servers.size() == 1);
        Talker& server = mesh.servers.front();
        CHECK(caller.end->use().machine == "m2");
        CHECK(server.end->use().owner == "user 1 at m0");
        CHECK(server.heard == "hello");
        CHECK(server.has_heard_end);
        mesh.say(server, "bye");
        server.end->end(mesh.world.now());
        mesh.settle();
        CHECK(caller.heard == "bye");
        CHECK(caller.outcome == "finished");
        const ServiceMeter meter =
            mesh.world.host(2).router->calls().meters().read(mesh.world.now()).at("web");
        CHECK(meter.figures.total(Figure::connections) == 1);
        CHECK(meter.open_connections == 0);
        CHECK(meter.bytes_in == 5);
        CHECK(meter.bytes_out == 3);
    }

    TEST_CASE("a stream that has outlived its program isn't listed as one of the router") {
        ThreeEnds mesh;
        Talker& caller = mesh.connect(0, "web");
        caller.end->end(mesh.world.now());
        mesh.settle();
        mesh.servers.front().end->end(mesh.world.now());
        mesh.world.turn(1);
        while (caller.outcome.empty()) {
            REQUIRE(mesh.world.step());
        }
        const auto answer =
            mesh.world.host(0).router->ask(asking("streams", {}), root(), mesh.world.now());
        const nlohmann::json rows = nlohmann::json::from_msgpack(*answer)["streams"];
        CHECK(row(rows, "state", "finished")["service"] == "web");
    }

    TEST_CASE("the caller hears of a refusal if no instance is left, or if it has sent too much") {
        ThreeEnds mesh;
        mesh.refusing = {1};
        Talker& wordy = mesh.connect(0, "web");
        mesh.say(wordy, std::string(StreamEnd::early_bytes_max + 1, 'x'));
        mesh.settle();
        CHECK(wordy.outcome == "no-instance");
        mesh.refusing = {1, 2};
        const Talker& unlucky = mesh.connect(0, "web");
        mesh.settle();
        CHECK(unlucky.outcome == "no-instance");
        CHECK(mesh.connect(0, "web:81").outcome == "no-route");
        CHECK(mesh.servers.empty());
        CHECK(mesh.at(0).figures().open == 0);
    }

    TEST_CASE("streams and tickets of an owner share one quota, and give their places back") {
        Options options;
        options.streams.most = 16;
        ThreeEnds mesh(options);
        const base::Result<std::string> ticket = mesh.at(0).issue_ticket("web", "user 1", "s3cret");
        REQUIRE(ticket);
        for (int i = 0; i < 3; ++i) {
            CHECK(mesh.connect(0, "web").outcome.empty());
        }
        CHECK(mesh.connect(0, "web").outcome == "overloaded");
        CHECK_FALSE(mesh.at(0).issue_ticket("web", "user 1", "other"));
        CHECK(mesh.connect(0, "web", "user 2").outcome.empty());
        mesh.at(0).forget_ticket(*ticket);
        CHECK(mesh.connect(0, "web").outcome.empty());
        CHECK(mesh.connect(0, "web").outcome == "overloaded");
        mesh.callers.front().end->reset({"ECONNRESET", ""}, mesh.world.now());
        CHECK(mesh.connect(0, "web").outcome.empty());
        CHECK(mesh.at(0).figures().events.at("refused") == 3);
    }

    TEST_CASE("a ticket works once, and only for a machine that may offer its service") {
        // The file of m1 lets everybody offer.
        ThreeEnds mesh(only_m0_calls_db(), [](sim::Topology& topology) {
            topology.machines[1].access = envelope::AccessRules{.rules = {{"db"}}};
        });
        const std::string ticket = *mesh.at(0).issue_ticket("db", "user 1", "s3cret");
        const Talker& thief = mesh.connect(1, ticket);
        mesh.settle();
        CHECK(thief.outcome == "forbidden");
        const Talker& handler = mesh.connect(2, ticket);
        mesh.settle();
        CHECK(handler.is_reached);
        CHECK(handler.end->use().is_protected);
        REQUIRE(mesh.servers.size() == 1);
        CHECK(mesh.servers.front().end->use().owner == "user 1");
        const Talker& late = mesh.connect(2, ticket);
        mesh.settle();
        CHECK(late.outcome == "cancelled");
    }

    TEST_CASE("the instance's router refuses an excluded machine, whatever that one's file says") {
        for (const envelope::AccessRules& rules :
             {only_m0_calls_db().access, envelope::AccessRules{},
              envelope::AccessRules{.rules = {{"db"}}}}) {
            ThreeEnds mesh(only_m0_calls_db(),
                           [&](sim::Topology& topology) { topology.machines[1].access = rules; });
            const Talker& excluded = mesh.connect(1, "db");
            const Talker& allowed = mesh.connect(0, "db");
            mesh.settle();
            CHECK(excluded.outcome == "forbidden");
            CHECK(allowed.is_reached);
            REQUIRE(mesh.servers.size() == 1);
            CHECK(mesh.servers.front().end->use().machine == "m0");
            CHECK(mesh.servers.front().end->use().is_protected);
        }
    }

    TEST_CASE("a new rule ends the streams that it forbids, at both ends, and no others") {
        ThreeEnds mesh(only_m0_calls_db());
        const Talker& db = mesh.connect(0, "db");
        const Talker& web = mesh.connect(0, "web@m2");
        mesh.settle();
        Options options = mesh.world.host(2).options;
        options.access.rules.edit().front().call = std::vector<std::string>{"m1"};
        mesh.world.host(2).router->reconfigure(options, mesh.world.now());
        mesh.settle();
        CHECK(db.outcome == "forbidden");
        CHECK(web.outcome.empty());
        for (const Talker& server : mesh.servers) {
            CHECK(server.outcome == (server.end->use().service == "db" ? "forbidden" : ""));
            CHECK(server.end->was_cut() == (server.end->use().service == "db"));
        }
    }

    TEST_CASE("a router that stops breaks its streams, also those in a tunnel") {
        ThreeEnds mesh(only_m0_calls_db());
        const Talker& db = mesh.connect(0, "db");
        const Talker& web = mesh.connect(0, "web@m2");
        mesh.settle();
        mesh.at(2).stop_protected();
        mesh.settle();
        CHECK(db.outcome == "shutdown");
        CHECK(web.outcome.empty());
        mesh.at(2).stop_all();
        mesh.settle();
        CHECK(web.outcome == "shutdown");
        CHECK(mesh.connect(2, "web").outcome == "shutdown");
    }

    TEST_CASE("a machine beyond the hop limit is refused at once") {
        Options options;
        options.hop_limit = 2;
        ThreeEnds mesh(options);
        CHECK(mesh.connect(0, "db").outcome == "hop-limit");
        const Talker& near = mesh.connect(1, "db");
        mesh.settle();
        CHECK(near.is_reached);
    }

    TEST_CASE("a tunnel's handshake rides out a stall that its link rides out") {
        ThreeEnds mesh(only_m0_calls_db());
        const Talker& caller = mesh.connect(0, "db");
        mesh.world.turn(0);
        const auto awaits_hello = [&] {
            bool found = false;
            mesh.world.host(0).router->connections().for_each(
                [&](const Connection& one) { found |= one.kind != LinkKind::ordinary; });
            return found;
        };
        while (!awaits_hello()) {
            REQUIRE(mesh.world.step());
        }
        mesh.world.stall(1, true, true);
        mesh.world.run_until(mesh.world.now() + std::chrono::seconds(10));
        mesh.world.mend(1);
        mesh.settle();
        mesh.settle();
        CHECK(caller.is_reached);
    }

    TEST_CASE("a stream to this machine's own instance needs no link") {
        ThreeEnds mesh;
        mesh.world.cut(0);
        mesh.world.cut(1);
        Talker& caller = mesh.connect(1, "web");
        mesh.say(caller, "hello");
        mesh.settle();
        REQUIRE(mesh.servers.size() == 1);
        CHECK(mesh.servers.front().heard == "hello");
    }

    TEST_CASE("a policy lets streams outlast ten minutes without a path, in a tunnel or not") {
        ThreeEnds mesh(only_m0_calls_db());
        for (const char* service : {"web", "db"}) {
            mesh.world.ask(
                2, asking("policy", {{"service", service}, {"policy", "outage_timeout=15m"}}));
        }
        mesh.settle();
        for (const char* service : {"web@m2", "db"}) {
            mesh.connect(0, service);
        }
        mesh.settle();
        REQUIRE(mesh.servers.size() == 2);
        const auto wait = [&mesh](int minutes) {
            mesh.settle();
            mesh.world.run_until(mesh.world.now() + std::chrono::minutes(minutes));
        };
        mesh.world.stall(0, true, true);
        std::string said;
        std::string outcome;
        SUBCASE("idle ones") {}
        SUBCASE("busy ones") {
            said.assign(100'000, 'x');
            for (Talker& server : mesh.servers) {
                mesh.say(server, said);
            }
        }
        SUBCASE("but not a restart of the other router") {
            mesh.world.crash(2, false);
            mesh.world.start(2, 2);
            outcome = "unknown-stream";
        }
        SUBCASE("but not sixteen minutes") {
            wait(6);
            outcome = "no-route";
        }
        wait(10);
        mesh.world.mend(0);
        wait(1);
        for (const Talker& caller : mesh.callers) {
            CHECK(caller.outcome == outcome);
            CHECK(caller.heard.size() == said.size());
        }
    }

    TEST_CASE("a demoted instance refuses a caller that hasn't heard of it, and can close others") {
        for (const std::string on_demotion : {"keep", "close"}) {
            ThreeEnds mesh;
            const std::string address(sim::World::server_address);
            mesh.world.set_probes(
                [](sim::HostId, const std::string&) { return services::ProbeOutcome::primary; });
            mesh.world.ask(1, asking("register", {{"service", "web"},
                                                  {"address", address},
                                                  {"check", "redis on_demotion=" + on_demotion}}));
            mesh.world.ask(2,
                           asking("drain", {{"service", "web"}}));  // it would be a second primary
            mesh.settle();
            const Talker& early = mesh.connect(0, "web");
            mesh.settle();
            mesh.world.host(1).router->on_probed({"web", address}, services::ProbeOutcome::standby,
                                                 {}, mesh.world.now());
            const Talker& late = mesh.connect(0, "web@m1");
            CHECK(late.outcome.empty());
            mesh.settle();
            CHECK(late.outcome == "no-instance");
            CHECK(early.outcome == (on_demotion == "close" ? "shutdown" : ""));
            CHECK(mesh.servers.size() == 1);
            mesh.world.set_probes([](sim::HostId host, const std::string&) {
                return host == 1 ? services::ProbeOutcome::standby
                                 : services::ProbeOutcome::primary;
            });
            mesh.world.ask(2, asking("undrain", {{"service", "web"}}));
            mesh.settle();
            CHECK(mesh.connect(0, "web").end->use().machine == "m2");
        }
    }
}

}  // namespace jetway::router::testing
