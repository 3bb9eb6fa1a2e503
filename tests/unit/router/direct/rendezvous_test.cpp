#include "router/direct/rendezvous.h"

#include <doctest/doctest.h>

#include "router/direct/demand.h"

namespace jetway::router {

namespace {

using envelope::DirectNotice;
using std::chrono::milliseconds;
using std::chrono::seconds;

OwnAddresses listening_at(const std::string& listener, const std::vector<std::string>& hosts = {},
                          const std::string& outside = {}) {
    return own_addresses({*base::parse_address(listener)}, hosts, outside);
}

// Two machines behind NAT. Their notices take 10 ms, and no dial succeeds.
struct TwoSites {
    TwoSites() {
        a.set_own({.offered = {"tls://10.0.0.1:9001"}, .observers = {hub}, .listens = true});
        b.set_own({.offered = {"tls://10.0.0.2:9001"}, .observers = {hub}, .listens = true});
    }

    void pass(base::Duration time) {
        for (const base::Instant end = now + time; now < end; now += milliseconds(1)) {
            turn(a, "a");
            turn(b, "b");
            for (; !under_way.empty() && under_way.front().arrives <= now; under_way.pop_front()) {
                const auto& [arrives, from, notice] = under_way.front();
                (from == "a" ? b : a)
                    .on_notice(from, *envelope::read_direct_notice(write_direct_notice(notice)),
                               now);
            }
        }
    }
    void turn(Rendezvous& at, const std::string& name) {
        at.on_deadline(now);
        for (const DirectDial& dial : at.take_dials()) {
            dials.emplace_back(now, dial);
            if (const auto seen = seen_by.find(dial.address); seen != seen_by.end()) {
                if (!seen->second.empty()) {
                    at.on_observed(dial, Rendezvous::Observed{40'000, seen->second}, now);
                }
            } else if (dial.kind == DirectDial::Kind::observe) {
                at.on_observed(
                    dial,
                    Rendezvous::Observed{40'000, name == "a" ? "198.51.100.1:40000" : outside_of_b},
                    now);
            } else if (!failure.empty()) {
                at.on_dial_failed(dial, {failure, ""}, now);
            }
        }
        for (Rendezvous::Message& message : at.take_messages()) {
            under_way.push_back({now + milliseconds(10), name, std::move(message.notice)});
        }
    }
    std::vector<std::pair<base::Instant, DirectDial>> punches() const {
        auto found = dials;
        std::erase_if(found,
                      [](const auto& one) { return one.second.kind != DirectDial::Kind::punch; });
        return found;
    }
    // Runs one attempt. Returns the addresses at which `a` has punched.
    std::vector<std::string> attempt() {
        a.begin("b", now);
        pass(seconds(9));
        std::vector<std::string> addresses;
        for (const auto& [time, dial] : punches()) {
            if (dial.machine == "b") {
                addresses.push_back(dial.address);
            }
        }
        return addresses;
    }

    struct UnderWay {
        base::Instant arrives;
        std::string from;
        DirectNotice notice;
    };
    std::string hub = "tls://203.0.113.1:9001";
    std::string outside_of_b = "198.51.100.2:40000";
    std::map<std::string, std::string> seen_by;  // further observers; empty for a silent one
    std::string failure;
    base::Instant now{seconds(1000)};
    Rendezvous a{"a", base::Random(1)};
    Rendezvous b{"b", base::Random(2)};
    std::deque<UnderWay> under_way;
    std::vector<std::pair<base::Instant, DirectDial>> dials;
};

}  // namespace

TEST_SUITE("router.direct") {
    TEST_CASE("a machine offers a private, an IPv6 and its outside address") {
        const std::vector<std::string> hosts = {"127.0.0.1", "192.168.1.5", "172.17.0.1",
                                                "169.254.3.3", "2001:db8::5"};
        CHECK(listening_at("tls://[::]:9001", hosts, "198.51.100.7").offered ==
              std::vector<std::string>{"tls://192.168.1.5:9001", "tls://[2001:db8::5]:9001",
                                       "tls://198.51.100.7:9001", "tls://172.17.0.1:9001"});
        CHECK(listening_at("tls://0.0.0.0:9001", hosts).offered.size() == 2);
        CHECK(listening_at("tcp://0.0.0.0:9001", hosts).offered.empty());
        CHECK_FALSE(own_addresses({}, hosts, "198.51.100.7").listens);
    }

    TEST_CASE("a hint leads only to a routable unicast address with TLS") {
        const OwnAddresses own = listening_at("tls://0.0.0.0:9001", {"192.168.1.5"});
        for (const char* address : {"tls://192.168.1.6:9001", "tls://203.0.113.9:443",
                                    "tls://[2001:db8::6]:9001", "tls://[fd00::6]:9001"}) {
            CHECK_MESSAGE(may_dial_directly(address, own), address);
        }
        for (const char* address : {"tls://169.254.169.254:80",
                                    "tls://[fe80::1]:9001",
                                    "tls://224.0.0.1:9001",
                                    "tls://[ff02::1]:9001",
                                    "tls://255.255.255.255:9001",
                                    "tls://0.0.0.0:9001",
                                    "tls://[::]:9001",
                                    "tls://127.0.0.1:9001",
                                    "tls://[::1]:9001",
                                    "tls://localhost:9001",
                                    "tls://[::ffff:169.254.169.254]:80",
                                    "tls://[::ffff:7f00:1]:80",
                                    "tls://[64:ff9b::a9fe:a9fe]:80",
                                    "tls://2130706433:9001",
                                    "tls://0x7f.1:9001",
                                    "tls://0177.0.0.1:9001",
                                    "tls://2001.example:9001",
                                    "tcp://192.168.1.6:9001",
                                    "unix:///run/x.sock",
                                    "tls://192.168.1.5:9001",
                                    ""}) {
            CHECK_MESSAGE(!may_dial_directly(address, own), std::string(address));
        }
        CHECK(may_dial_directly("tls://127.0.0.2:9001", listening_at("tls://127.0.0.1:9001")));
        CHECK_FALSE(may_dial_directly("tls://127.0.0.2:9001", own_addresses({}, {}, {})));
    }

    TEST_CASE("traffic is worth a link when it is steady or heavy") {
        const base::Instant start{seconds(1000)};
        Demand demand;
        CHECK_FALSE(demand.note("b", 100, start));
        CHECK_FALSE(demand.note("b", 100, start + milliseconds(500)));
        CHECK(demand.note("b", 100, start + seconds(1)));
        CHECK_FALSE(demand.note("b", 100, start + seconds(10)));
        CHECK(demand.note("c", Demand::heavy_bytes, start + seconds(10)));
    }

    TEST_CASE(
        "both ends punch from the observed port, and their SYNs cross after the first round") {
        TwoSites sites;
        sites.b.begin("a", sites.now);
        sites.pass(seconds(3));
        const auto punches = sites.punches();
        REQUIRE(punches.size() == 4);
        CHECK(punches[1].first - punches[0].first > milliseconds(100));  // a SYN takes 10 ms
        CHECK(std::chrono::abs(punches[2].first - punches[3].first) <= milliseconds(2));
        CHECK(punches[0].second.is_tls_client != punches[1].second.is_tls_client);
        CHECK(punches[0].second.from_port == 40'000);
    }

    TEST_CASE("attempts that fail say why at both ends, and back off") {
        TwoSites sites;
        sites.outside_of_b = "198.51.100.2:1234";
        sites.failure = "ECONNREFUSED";
        std::vector<base::Instant> began;
        for (int second = 0; second < 200; ++second) {
            if (sites.a.is_due("b", sites.now)) {
                began.push_back(sites.now);
                sites.a.begin("b", sites.now);
            }
            sites.pass(seconds(1));
        }
        REQUIRE(began.size() == 4);
        CHECK(began[3] - began[2] > began[1] - began[0]);
        CHECK(sites.punches().size() <= std::size_t{4} * 2 * Rendezvous::rounds_max * 51);
        CHECK(sites.b.status("a").why.ends_with("the NAT of b chooses random ports"));
        CHECK(sites.a.status("b").why == sites.b.status("a").why);
        sites.a.set_own({.offered = {"tls://10.9.9.9:9001"}});
        CHECK(sites.a.is_due("b", sites.now));
    }

    TEST_CASE("a flood of forged offers causes few dials, and none to a forbidden address") {
        TwoSites sites;
        const DirectNotice offer{.kind = DirectNotice::Kind::offer,
                                 .number = 1,
                                 .addresses = {"tls://169.254.169.254:80", "tls://203.0.113.9:1"}};
        for (int i = 0; i < 5'000; ++i) {
            sites.b.on_notice("a" + std::to_string(i % 1'000), offer, sites.now);
        }
        const std::vector<DirectDial> dials = sites.b.take_dials();
        CHECK(dials.size() == Rendezvous::dials_per_second);
        CHECK(std::ranges::count(dials, "tls://203.0.113.9:1", &DirectDial::address) ==
              std::ssize(dials));
        CHECK(sites.b.counters().refused_addresses == 1'000);
        CHECK(sites.b.counters().limited_dials == 1'000 - Rendezvous::dials_per_second);
    }

    TEST_CASE("an advertised port is offered first") {
        CHECK(own_addresses({*base::parse_address("tls://[::]:9001")}, {"10.0.0.5"}, "198.51.100.7",
                            {*base::parse_address("tls://b.example:443")})
                  .offered.front() == "tls://198.51.100.7:443");
    }

    TEST_CASE_FIXTURE(TwoSites, "an IPv4-mapped address that is link-local is never dialled") {
        outside_of_b = "[::ffff:169.254.1.1]:40000";
        CHECK(attempt().empty());
        CHECK(a.counters().refused_addresses > 0);
    }

    TEST_CASE_FIXTURE(TwoSites, "observers that are silent or inside the NAT cost no round") {
        seen_by = {{"tls://203.0.113.2:1", ""}, {"tls://10.0.0.3:1", "10.0.0.2:40000"}};
        b.set_own({.observers = {"tls://203.0.113.2:1", "tls://10.0.0.3:1", hub}, .listens = true});
        CHECK(attempt() == std::vector<std::string>(3, "tls://198.51.100.2:40000"));
    }

    TEST_CASE_FIXTURE(TwoSites,
                      "a machine beside its only observer tries that one's public address") {
        outside_of_b = "10.0.0.9:40000";
        SUBCASE("with hairpinning") {}
        SUBCASE("without hairpinning") {
            b.set_own(
                {.observers = {"tls://10.0.0.3:1"}, .listens = true, .seed_host = "203.0.113.1"});
        }
        CHECK(attempt() == std::vector<std::string>{"tls://203.0.113.1:40000",
                                                    "tls://203.0.113.1:40000",
                                                    "tls://10.0.0.9:40000"});
        CHECK(a.status("b").why.ends_with(
            "b can't learn its outside address: its anchors see only a private one"));
    }

    TEST_CASE_FIXTURE(TwoSites, "both ends punch with the same IP version") {
        seen_by = {{"tls://[2001:db8::1]:1", "[2001:db8:2::2]:40000"}};
        b.set_own({.observers = {"tls://[2001:db8::1]:1", hub}, .listens = true});
        CHECK(attempt() == std::vector<std::string>(3, "tls://198.51.100.2:40000"));
        b.set_own({.observers = {"tls://[2001:db8::1]:1"}, .listens = true});
        attempt();
        CHECK(a.status("b").why.ends_with("only for IPv6"));
    }

    TEST_CASE("the first attempt waits for the first observer") {
        for (const bool is_leader : {true, false}) {
            TwoSites sites;
            Rendezvous& late = is_leader ? sites.a : sites.b;
            late.set_own({.listens = true});
            sites.a.begin("b", sites.now);
            sites.pass(seconds(1));
            late.set_own({.observers = {sites.hub}, .listens = true});
            sites.pass(seconds(1));
            CHECK(sites.punches().size() == 2);
        }
    }

    TEST_CASE("both ends learn why one of them has no outside address") {
        for (const std::string name : {"a", "b"}) {
            TwoSites sites;
            Rendezvous& at = name == "a" ? sites.a : sites.b;
            sites.seen_by = {{"tls://203.0.113.2:1", ""}};
            at.set_own({.observers = {"tls://203.0.113.2:1"}, .listens = true});
            sites.attempt();
            CHECK(sites.a.status("b").why.find(name + " can't learn its outside") !=
                  std::string::npos);
            CHECK(sites.a.status("b").why == sites.b.status("a").why);
            at.set_own({.listens = true, .obstacle = "it has a proxy"});
            sites.attempt();
            CHECK(sites.b.status("a").why.ends_with(name + " can't open a NAT: it has a proxy"));
        }
    }
}

}  // namespace jetway::router
