// Real failures in a joined mesh: docs/correctness.md.
#include <doctest/doctest.h>

#include "tests/unit/sim/scenario.h"
#include "tests/unit/sim/sites.h"

namespace jetway::sim::outages {

namespace {

using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;

constexpr HostId hub = 0;
constexpr HostId app = 1;
constexpr HostId store = 2;
constexpr HostId fourth = 3;

struct Socket final : streams::Handler {
    void on_opened() override {}
    void on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* /*owner*/) override {
        received += bytes.size();
        end->passed_on(bytes.size());
    }
    void on_end() override {}
    void on_room() override {}
    void on_finished() override {}
    void on_broken(const base::Error& why) override { error = why; }

    std::shared_ptr<router::StreamEnd> end;
    std::size_t received = 0;
    base::Error error;
};

struct Sites : Scenario {
    explicit Sites(const std::vector<Place>& places) : Sites(sites_of(places), seconds(30)) {}
    Sites(const Network& network, base::Duration start_time) : Scenario(network) {
        world.serve("db", [this](HostId host, const router::StreamEnds::Incoming& incoming) {
            accepted.emplace_back().end = incoming.end;
            at(host).stream_ends(world.now()).accept(*incoming.end, accepted.back());
        });
        pass(start_time);
    }

    bool answers(HostId from, const std::string& to, base::Duration timeout = seconds(2)) {
        if (!callers.contains(from)) {
            callers[from] = &service(from, {"caller-" + std::to_string(from)});
            pass(milliseconds(100));
        }
        last = callers[from]->send_to(world, to);
        reaches([this] { return sent(last).answered + sent(last).refused > 0; }, timeout);
        return sent(last).answered > 0;
    }
    void call_for(base::Duration time) {
        for (const base::Instant end = world.now() + time; world.now() < end;
             pass(milliseconds(200))) {
            REQUIRE(answers(app, "api@m2"));
        }
    }
    void link_directly() {
        service(store, {"api"});
        pass(seconds(1));
        call_for(seconds(6));
        REQUIRE(at(app).direct_paths().path_to("m2").state == "direct");
    }
    Socket& connect(HostId from, const std::string& to) {
        Socket& socket = dialled.emplace_back();
        const auto end = at(from).stream_ends(world.now()).connect(to, {.owner = "user"}, socket);
        REQUIRE(end);
        socket.end = *end;
        world.turn(from);
        return socket;
    }
    void send(HostId from, const Socket& socket, std::size_t bytes) {
        socket.end->send(base::Bytes(bytes), nullptr, world.now());
        world.turn(from);
    }
    void set_rules(HostId host, const std::string& peer, gossip::AnnounceRules rules) {
        router::Options options = at(host).options();
        std::erase_if(options.links, [&peer](const auto& link) { return link.peer == peer; });
        options.links.push_back({.name = "to-" + peer, .peer = peer, .announce = std::move(rules)});
        at(host).reconfigure(std::move(options), world.now());
        world.turn(host);
    }
    void revoke(HostId host, const std::string& machine) {
        envelope::Revocation revocation{.machine = machine, .issued_until = 200};
        revocation.statement = envelope::revocation_statement(revocation);
        revocation.signature = World::ca_signature;
        REQUIRE(at(host).revoke(revocation, world.now()));
        world.turn(host);
    }
    void stop_gracefully(HostId host) {
        world.shut_down(host, seconds(4));
        REQUIRE(reaches([&] { return world.host(host).router == nullptr; }, seconds(5)));
    }
    std::size_t path(HostId a, HostId b) const { return world.topology().link_between(a, b); }

    std::map<HostId, Service*> callers;
    std::uint64_t last = 0;
    std::list<Socket> dialled;
    std::list<Socket> accepted;
};

const std::vector<Place> tutorial = {{.site = 1}, {.site = 2, .servers = {"db"}}};

}  // namespace

TEST_SUITE("sim.outages") {
    TEST_CASE("a hub that stalls again and again still gives a dead machine up") {
        for (const bool is_silent : {false, true}) {
            Sites mesh(tutorial);
            mesh.world.crash(store, is_silent);
            for (int stall = 0; stall < 30; ++stall) {
                REQUIRE(mesh.answers(app, "echo@m0", seconds(5)));
                mesh.world.pause(hub, seconds(4));
                mesh.pass(seconds(5));
            }
            CHECK(mesh.at(hub).neighbours().to("m2") == nullptr);
            CHECK(mesh.at(hub).neighbours().to("m1") != nullptr);
        }
    }

    TEST_CASE("a keystroke doesn't wait behind other machines' copies on a thin link") {
        constexpr HostId typist = 22;
        std::vector<std::pair<MachineId, MachineId>> star;
        for (MachineId id = 1; id <= typist; ++id) {
            star.emplace_back(id, hub);
        }
        Network network;
        network.topology = Scenario::linked(typist + 1, star);
        network.topology.links.front().bandwidth = 30'000;
        network.topology.machines[1].servers = {"db"};
        Sites mesh(network, seconds(5));
        const Socket& session = mesh.connect(typist, "db");
        mesh.pass(seconds(1));
        for (HostId copier = 2; copier < typist; ++copier) {
            mesh.send(copier, mesh.connect(copier, "db"), 400'000);
        }
        mesh.pass(seconds(60));
        for (std::size_t typed = 1; typed <= 10; ++typed) {
            mesh.send(typist, session, 1);
            mesh.pass(seconds(3));
            CHECK(mesh.accepted.front().received == typed);
        }
        mesh.pass(seconds(230));
        CHECK(std::ranges::count(mesh.accepted, 400'000, &Socket::received) == 20);
    }

    TEST_CASE("a call waits for a router that restarts behind a slow link") {
        Sites mesh({{.site = 1}, {.site = 2}});
        mesh.world.degrade(mesh.path(hub, app), milliseconds(300), 0);
        mesh.world.degrade(mesh.path(hub, store), milliseconds(300), 0);
        mesh.service(store, {"api"});
        mesh.pass(minutes(5));
        REQUIRE(mesh.answers(app, "api", seconds(5)));
        mesh.stop_gracefully(store);
        const base::Instant stopped = mesh.world.now();
        mesh.world.at(stopped + seconds(5), [&] { mesh.world.start(store, 2'000); });
        mesh.pass(seconds(1));
        CHECK(mesh.answers(app, "api", seconds(20)));
        CHECK(mesh.world.now() - stopped > router::Availability::restart_timeout);
    }

    TEST_CASE("a direct link outlasts the hub, busy or quiet, and closes when it is spare again") {
        for (const bool is_silent : {true, false}) {
            Sites mesh({{.site = 1, .relays = is_silent}, {.site = 2}});
            mesh.link_directly();
            mesh.world.crash(hub, is_silent);
            mesh.call_for(seconds(40));
            REQUIRE(mesh.at(app).neighbours().size() == 0);
            mesh.pass(minutes(3));
            mesh.service(store, {"late"});
            mesh.pass(seconds(1));
            CHECK(mesh.answers(app, "late"));
            mesh.world.start(hub, 2'000);
            mesh.call_for(seconds(10));
            CHECK(mesh.way(app, "m2").hops == 2);
            CHECK_FALSE(mesh.at(app).direct_paths().is_last_path("m2"));
            mesh.pass(router::DirectLinks::idle_timeout + seconds(5));
            CHECK(mesh.at(app).direct_paths().links().size() == 0);
        }
    }

    TEST_CASE("a direct link isn't given up for a route whose failure nobody has noticed yet") {
        Sites mesh(tutorial);
        mesh.link_directly();
        SUBCASE("it is about to close for being idle") {
            mesh.pass(router::DirectLinks::idle_timeout - seconds(1));
            mesh.world.crash(hub, true);
        }
        SUBCASE("it stalls") {
            mesh.world.crash(hub, true);
            mesh.world.stall(mesh.path(app, store), true, true);
            mesh.pass(seconds(4));
            mesh.world.mend(mesh.path(app, store));
        }
        mesh.pass(minutes(2));
        CHECK(mesh.answers(app, "api"));
    }

    TEST_CASE("a last path relays for the machines behind it, unless an end relays nothing") {
        for (const bool relays : {true, false}) {
            Sites mesh(
                {{.site = 1}, {.site = 2, .relays = relays}, {.site = 2, .servers = {"db"}}});
            mesh.link_directly();
            mesh.service(fourth, {"behind"});
            mesh.world.crash(hub, true);
            mesh.pass(minutes(1));
            REQUIRE(mesh.answers(store, "behind"));
            CHECK(mesh.answers(app, "behind") == relays);
            if (relays) {
                const Socket& socket = mesh.connect(app, "db");
                CHECK(mesh.reaches([&] { return socket.end->is_reached(); }, seconds(1)));
            }
        }
    }

    TEST_CASE("a silent last path fails its calls on time, and works again when it is heard") {
        for (const int silence : {12, 16, 18, 30, 60, 90}) {
            CAPTURE(silence);
            Sites mesh(tutorial);
            mesh.link_directly();
            mesh.world.crash(hub, true);
            mesh.call_for(seconds(30));
            mesh.pass(seconds(5));
            mesh.world.stall(mesh.path(app, store), true, true);
            const std::uint64_t call = mesh.callers[app]->send_to(mesh.world, "api");
            mesh.pass(seconds(silence));
            CHECK((silence < 30 || mesh.sent(call).refusal.code == "link-lost"));
            CHECK(mesh.at(app).direct_paths().links().size() == (silence < 90 ? 1 : 0));
            mesh.world.mend(mesh.path(app, store));
            mesh.pass(seconds(2));
            CHECK(mesh.answers(app, "api") == (silence < 90));
        }
    }

    TEST_CASE("a revocation crosses a last path") {
        Sites mesh({{.site = 1}, {.site = 2}, {.site = 2}});
        mesh.link_directly();
        mesh.world.crash(hub, true);
        mesh.pass(minutes(1));
        REQUIRE(mesh.at(store).neighbours().to("m3") != nullptr);
        mesh.revoke(app, "m3");
        mesh.pass(milliseconds(500));
        CHECK(mesh.at(store).neighbours().to("m3") == nullptr);
        CHECK_FALSE(mesh.answers(app, "api@m3"));
        CHECK(mesh.sent(mesh.last).refusal.detail.ends_with("(m3 is revoked)"));
    }

    TEST_CASE("a last path is no way around an `announce` rule, wherever that stands") {
        for (const auto& rule : {std::pair(app, "m0"), {app, "m2"}, {hub, "m2"}}) {
            Sites mesh(tutorial);
            mesh.link_directly();
            mesh.set_rules(rule.first, rule.second, {.machines = {}, .services = {{"api"}}});
            mesh.pass(seconds(2));
            mesh.world.crash(hub, true);
            mesh.service(store, {"hidden"});
            mesh.call_for(seconds(40));
            CHECK(mesh.at(app).table().service("hidden") == nullptr);
        }
    }

    TEST_CASE("a rule that takes a machine's route away ends its direct link") {
        Sites mesh(tutorial);
        mesh.link_directly();
        mesh.set_rules(app, "m0", {.machines = {{"nobody"}}, .services = {}});
        mesh.pass(seconds(1));
        CHECK(mesh.at(app).gossip().selected("m2") == nullptr);
        mesh.pass(seconds(12));
        CHECK(mesh.at(app).direct_paths().links().size() == 0);
    }

    TEST_CASE("a new connection waits for a relay that restarts, but not for ever") {
        Sites mesh(tutorial);
        mesh.stop_gracefully(hub);
        mesh.pass(seconds(1));
        REQUIRE(mesh.at(app).gossip().selected("m2") == nullptr);
        const Socket& socket = mesh.connect(app, "db");
        mesh.send(app, socket, 100);
        mesh.pass(seconds(3));
        SUBCASE("it comes back") {
            mesh.world.start(hub, 2'000);
            mesh.pass(seconds(3));
            REQUIRE(mesh.accepted.size() == 1);
            CHECK(mesh.accepted.front().received == 100);
        }
        SUBCASE("it stays away") {
            mesh.pass(seconds(4));
            CHECK(socket.error.code == "no-route");
            CHECK(socket.error.detail.find("m2 has been unreachable for") != std::string::npos);
            CHECK(mesh.at(app).table().service("db") == nullptr);
            CHECK_FALSE(mesh.answers(app, "api@m0"));
            CHECK(mesh.sent(mesh.last).refusal.detail.find("the router of m0 stopped") !=
                  std::string::npos);
        }
    }

    TEST_CASE("a quiet machine is back within 8 s when its NAT forgets, and its stream survives") {
        for (int quiet = 60; quiet < 72; ++quiet) {
            Sites mesh({{.site = 1}, {.site = 2, .relays = quiet % 2 == 0, .servers = {"db"}}});
            mesh.service(store, {"api"});
            const Socket& socket = mesh.connect(hub, "db");
            mesh.pass(seconds(quiet));
            mesh.world.rebind(mesh.path(hub, store));
            mesh.send(hub, socket, 10'000);
            CHECK(mesh.answers(hub, "api", seconds(7)));
            mesh.pass(seconds(1));
            CHECK(mesh.accepted.front().received == 10'000);
        }
    }

    TEST_CASE("a quiet machine is back within 8 s when its neighbour reboots") {
        for (int quiet = 60; quiet < 66; ++quiet) {
            Sites mesh({{.site = 1, .relays = false}});
            mesh.pass(seconds(quiet));
            mesh.world.crash(hub, true);
            mesh.world.start(hub, 2'000);
            CHECK(mesh.reaches([&] { return mesh.at(hub).gossip().selected("m1") != nullptr; },
                               seconds(8)));
        }
    }

    TEST_CASE(
        "when one of two servers loses power, calls with reruns reach the other one within 2 s") {
        for (const bool is_direct : {true, false}) {
            Sites mesh(
                {{.site = 1}, {.site = 2, .servers = {"db"}}, {.site = 3, .servers = {"db"}}});
            is_direct ? mesh.link_directly() : void(mesh.service(store, {"api"}));
            mesh.service(fourth, {"api"});
            Service& caller = mesh.service(app, {"caller"});
            mesh.pass(seconds(9));
            mesh.world.ask(hub, {.name = "policy",
                                 .texts = {{"service", "api"}, {"policy", "reruns=1"}},
                                 .flags = {},
                                 .numbers = {}});
            mesh.pass(seconds(1));
            mesh.world.crash(store, true);
            std::vector<std::uint64_t> requests;
            for (int i = 0; i < 60; ++i) {  // more than the budget for retries
                requests.push_back(caller.send_to(mesh.world, "api"));
                mesh.send(app, mesh.connect(app, "db"), 10);
            }
            REQUIRE(std::ranges::any_of(
                mesh.dialled, [](const Socket& one) { return one.end->use().machine == "m2"; }));
            mesh.pass(seconds(2));
            CHECK(std::ranges::all_of(requests, [&](auto one) { return mesh.sent(one).answered; }));
            CHECK(std::ranges::count(mesh.accepted, 10U, &Socket::received) == 60);
        }
    }

    TEST_CASE("a server that has only stalled gets no byte of a connection that has moved") {
        Sites mesh({{.site = 1}, {.site = 2, .servers = {"db"}}, {.site = 3, .servers = {"db"}}});
        mesh.world.stall(mesh.path(hub, store), true, false);
        mesh.send(hub, mesh.connect(hub, "db"), 10);
        mesh.send(hub, mesh.connect(hub, "db"), 10);
        mesh.pass(seconds(3));
        mesh.world.mend(mesh.path(hub, store));
        mesh.pass(seconds(3));
        REQUIRE(mesh.accepted.size() == 3);
        CHECK(std::ranges::count(mesh.accepted, 10U, &Socket::received) == 2);
        CHECK(std::ranges::count(mesh.accepted, 0U, &Socket::received) == 1);
    }

    TEST_CASE("a server stays reachable when the other machines of its site are switched off") {
        constexpr HostId site_size = 9;
        for (HostId server = 1; server <= site_size; server += 2) {
            Sites mesh(std::vector<Place>(site_size, {.site = 1}));
            mesh.service(server, {"api"});
            mesh.pass(seconds(10));
            for (HostId other = 1; other <= site_size; ++other) {
                other != server ? mesh.world.crash(other, true) : void();
            }
            CHECK(mesh.answers(hub, "api"));
        }
    }

    TEST_CASE("traffic leaves a link that passes small packets only, and returns when it works") {
        for (const bool is_upload : {true, false}) {
            Sites mesh({{}, {.servers = {"db"}}});
            const Socket& client = mesh.connect(app, "db");
            mesh.pass(seconds(10));
            REQUIRE(mesh.way(app, "m2").hops == 1);
            mesh.world.open_mtu_hole(mesh.path(app, store));
            const Socket& server = mesh.accepted.front();
            mesh.send(is_upload ? app : store, is_upload ? client : server, 300'000);
            CHECK(mesh.reaches([&] { return client.received + server.received == 300'000; },
                               seconds(6)));
            for (int i = 0; i < 20; ++i) {
                mesh.pass(seconds(15));
                CHECK(mesh.way(app, "m2").hops == 2);
                CHECK(mesh.way(store, "m1").hops == 2);
            }
            mesh.world.mend(mesh.path(app, store));
            mesh.pass(minutes(1));
            CHECK(mesh.way(app, "m2").hops == 1);
        }
    }

    TEST_CASE("the only link carries large envelopes and streams through an MTU hole") {
        for (const HostId from : {hub, app}) {
            Sites mesh({{.site = 1, .servers = {"db"}}});
            mesh.service(from == hub ? app : hub, {"api"});
            const Socket& client = mesh.connect(hub, "db");
            mesh.pass(seconds(1));
            REQUIRE(mesh.answers(from, "api"));
            mesh.world.open_mtu_hole(mesh.path(hub, app));
            const std::uint64_t large = mesh.callers[from]->send_to(mesh.world, "api", 3'000);
            CHECK(mesh.reaches([&] { return mesh.sent(large).answered > 0; }, seconds(5)));
            mesh.send(hub, client, 300'000);
            mesh.pass(seconds(10));
            CHECK(mesh.accepted.front().received == 300'000);
            CHECK(mesh.at(app).neighbours().to("m0")->mtu.has_failed());
        }
    }

    TEST_CASE("traffic doesn't move to a direct link that passes small packets only") {
        Sites mesh(tutorial);
        mesh.world.open_mtu_hole(mesh.path(app, store));
        mesh.service(store, {"api"});
        mesh.pass(seconds(1));
        mesh.call_for(seconds(10));
        CHECK(mesh.at(app).direct_paths().counters().up == 0);
        CHECK(mesh.at(app).direct_paths().path_to("m2").why.ends_with("small packets only"));
    }
}

}  // namespace jetway::sim::outages
