// The limits of flows, and what a restart keeps of them. tests/unit/sim/broken_delivery_test.cpp has faults.
#include "envelope/cursor.h"
#include "router/handover.h"
#include "tests/unit/router/mesh.h"

namespace jetway::router::testing::delivery_tests {

// Inflows of a router whose predecessor was killed, and one program.
struct LastRouter {
    LastRouter() {
        options.machine = "a";
        options.incarnation = 2;
        client.client_number = 1;
    }

    static envelope::FlowId earlier_flow(std::uint64_t number) { return number << 16U | 1U; }
    static envelope::FlowId new_flow(std::uint64_t number) { return number << 16U | 2U; }
    void report_flows(std::uint64_t count) {
        envelope::Progress progress;
        progress.is_whole = true;
        for (std::uint64_t number = 1; number <= count; ++number) {
            envelope::Progress::Flow& flow = progress.flows.emplace_back();
            flow.part.flow = earlier_flow(number);
            flow.received = 1;
        }
        inflows.on_progress(client, progress, now);
    }
    bool takes(envelope::FlowId id, std::string_view source = "app@b") {
        return inflows.flow_of({.flow = id, .number = 1}, source, "sink", false, now) != nullptr;
    }

    base::Instant now{seconds(1'000)};
    Options options;
    ConnectionTable connections;
    RouteTable table{"a"};
    Connection& client = *connections.open(options.terminal, "new", terminal::Type::local,
                                           {.peer_address = "peer"}, now);
    Availability availability{options, table};
    ServiceMeters meters{options.metered_services};
    Inflows inflows{options, connections,
                    table,   availability,
                    meters,  [](const Inflow&, const envelope::Receipt&, base::Instant) {}};
};

TEST_SUITE("router.delivery") {
    TEST_CASE("a program that reports invented flows leaves room for real ones") {
        LastRouter router;
        router.report_flows(140'000);
        CHECK(router.takes(LastRouter::new_flow(1)));
    }

    TEST_CASE("a restored flow stays known if its machine has used up its share") {
        LastRouter router;
        router.report_flows(1);
        for (std::uint64_t number = 1; router.takes(LastRouter::new_flow(number));) {
            ++number;
        }
        CHECK(router.takes(LastRouter::new_flow(1'000'000), "app@c"));
        CHECK_FALSE(router.takes(LastRouter::earlier_flow(1)));
        CHECK(router.inflows.find(LastRouter::earlier_flow(1)) != nullptr);
    }

    TEST_CASE("the router keeps only the beginning of each text in a program's error") {
        const std::string long_text(100'000, 'x');
        Bytes body;
        envelope::Packer packer(body);
        packer.map(1).text("flows").array(1).array(6).text(envelope::FlowPart{1}.name());
        packer.number(1).number(1).array(0).array(1).array(4).number(1).number(1).number(2);
        packer.map(2).text("message").text(long_text).text(base::Cause::code_key).text(long_text);
        packer.number(0);
        const envelope::Progress progress =
            envelope::read_progress(body).value_or(envelope::Progress{});
        const envelope::ErrorFields& error = *progress.flows.at(0).fates.at(0).error;
        CHECK(error.message.size() == 400);
        CHECK(error.cause.size() == 128);
    }

    TEST_CASE("a protected message that waits in its lane stays protected after a restart") {
        const auto body = std::make_shared<Bytes>();
        envelope::append_envelope(*body, fields("sink", "app@a"));
        StoredLane lane{"app@a", "sink"};
        lane.parked.push_back({.kept = {.order = 1}, .body = body, .is_protected = true});
        lane.parked.push_back({.kept = {.order = 2}, .body = body});
        Handover left{.machine = "a"};
        left.delivery = {.lanes = {lane}, .order = 2};

        Mesh mesh;
        Router& next = mesh.add("a");
        next.take_over(read_handover(write_handover(left)).value_or(Handover{}), {}, mesh.now);
        const Handover again = next.take_handover(mesh.now);
        CHECK(again.delivery.lanes.at(0).parked.at(0).is_protected);
        CHECK_FALSE(again.delivery.lanes.at(0).parked.at(1).is_protected);
    }

    TEST_CASE("a flow within one machine is handed over only with unsettled messages") {
        for (const bool is_handled : {false, true}) {
            CAPTURE(is_handled);
            Mesh mesh;
            mesh.add("a");
            envelope::Hello hello;
            hello.protocol = {envelope::protocol_version};
            hello.calls = hello.backlog = hello.flows = true;
            hello.session = Bytes(16, 1);
            hello.services = services({"sink"});
            Peer& sink = mesh.connect("a");
            sink.say_hello(hello);
            mesh.wait(milliseconds(50));
            mesh.service("a").send(fields("sink"));
            mesh.wait(milliseconds(50));

            const Bytes start = sink.take(Kind::flow).at(0).body;
            envelope::Cursor cursor(start);
            std::uint32_t count = 0;
            std::string_view name;
            REQUIRE((cursor.read_array(count) && cursor.read_text(name)));
            Bytes progress;
            envelope::Packer packer(progress);
            packer.map(1).text("flows").array(1).array(6).text(name);
            packer.number(1).number(is_handled ? 1U : 0U).array(0).array(0).number(0);
            sink.say(Kind::progress, progress);
            mesh.wait(milliseconds(50));
            const Handover left = mesh["a"].take_handover(mesh.now);
            CHECK(left.delivery.inflows.size() == (is_handled ? 0U : 1U));
        }
    }

    TEST_CASE("a large message that spans several reads arrives whole, also after a repair") {
        Mesh mesh;
        mesh.most_read = 5'000;
        line(mesh);
        Peer& sink = mesh.service("c", {"sink"});
        Peer& sender = mesh.service("a");
        mesh.wait(seconds(1));
        for (const bool is_cut : {false, true}) {
            const std::string large(100'000, is_cut ? 'y' : 'x');
            const Bytes data = text(large);
            envelope::EnvelopeFields message = fields("sink");
            message.data = data;
            if (is_cut) {
                mesh.silence("b", "c");
            }
            sender.send(message);
            mesh.wait(milliseconds(50));
            if (is_cut) {
                mesh.interrupt("b", "c");
                mesh.mend("b", "c");
                mesh.wait(seconds(5));
            }
            const Got got = sink.only();
            CHECK(got.source() == sender.address());
            CHECK(got.data() == large);
        }
    }

    TEST_CASE("probes of a stalled flow come ever more rarely, until it moves") {
        const base::Instant start{seconds(1'000)};
        ProbeTimer timer;
        timer.on_first_message(start);
        std::vector<int> probed_at;
        for (int second = 0; second < 52; ++second) {
            const envelope::FlowNumber oldest = second < 50 ? 1U : 2U;
            if (timer.take_due(oldest, 2, false, start + seconds(second)) ==
                ProbeTimer::Reason::stall) {
                probed_at.push_back(second);
            }
        }
        CHECK(probed_at == std::vector{1, 3, 7, 15, 31, 47, 51});
    }
}

}  // namespace jetway::router::testing::delivery_tests
