#include "router/discovery/own_address.h"

#include <doctest/doctest.h>

namespace jetway::discovery {

namespace {

std::string announced_for(const OwnAddress& own, std::string_view listener = "0.0.0.0:9001") {
    const std::vector<std::string> all = own.announced({*base::parse_address(listener)});
    return all.empty() ? std::string() : all.front();
}

struct CloudMachine {
    CloudMachine() {
        own.set_interfaces({"10.0.0.5", "2001:db8::5"});
        own.note_source("10.0.0.5", true);
        own.note_source("2001:db8::5", true);
    }

    OwnAddress own;
    std::vector<base::Address> listeners = {*base::parse_address("tls://[::]:9001")};
};

}  // namespace

TEST_SUITE("discovery.own_address") {
    TEST_CASE("an etcd on loopback leaves the choice to the interfaces") {
        OwnAddress own;
        own.set_interfaces({"127.0.0.1", "192.0.2.7", "172.17.0.1"});
        CHECK(announced_for(own).empty());
        own.note_source("127.0.0.1", true);
        CHECK(announced_for(own) == "192.0.2.7:9001");
        CHECK(announced_for(own, "gpu-box:9001") == "gpu-box:9001");
    }

    TEST_CASE("the address stays while the machine has it") {
        OwnAddress own;
        own.set_interfaces({"192.0.2.7", "198.51.100.7"});
        own.note_source("198.51.100.7", true);
        own.note_source("192.0.2.7", false);
        CHECK(announced_for(own) == "198.51.100.7:9001");
        own.set_interfaces({"192.0.2.8"});
        own.note_source("198.51.100.7", true);
        CHECK(announced_for(own) == "192.0.2.8:9001");
    }

    TEST_CASE("a listener for IPv4 never gets an IPv6 address") {
        OwnAddress own;
        own.set_interfaces({"2001:db8::7", "192.0.2.7"});
        own.note_source("2001:db8::7", true);
        CHECK(announced_for(own) == "192.0.2.7:9001");
        CHECK(announced_for(own, "[::]:9001") == "[2001:db8::7]:9001");
    }

    TEST_CASE_FIXTURE(CloudMachine, "the outside address and IPv6 follow the private address") {
        own.note_observed("203.0.113.1", "10.0.0.1");
        CHECK(own.outside_host().empty());
        own.note_observed("203.0.113.1", "198.51.100.5");
        own.note_observed("10.0.0.6", "10.0.0.1");
        own.note_observed("2001:db8:1::1", "2001:db8::5");
        CHECK(own.announced(listeners) == std::vector<std::string>{"tls://10.0.0.5:9001",
                                                                   "tls://198.51.100.5:9001",
                                                                   "tls://[2001:db8::5]:9001"});
        own.set_interfaces({"10.9.0.5"});
        CHECK(own.announced(listeners) == std::vector<std::string>{"tls://10.9.0.5:9001"});
    }

    TEST_CASE_FIXTURE(CloudMachine,
                      "an advertised address comes first, with the listener's scheme") {
        own.note_observed("203.0.113.1", "198.51.100.5");
        own.set_advertised({*base::parse_address("b.example:443")}, listeners);
        CHECK(own.announced(listeners) ==
              std::vector<std::string>{"tls://b.example:443", "tls://10.0.0.5:9001"});
        CHECK(own.announced({}).empty());
    }

    TEST_CASE_FIXTURE(CloudMachine, "a seed is taken for our own address only with evidence") {
        OwnAddress::Seed seed{.written = *base::parse_address("b.example:9001"),
                              .host = "198.51.100.5"};
        CHECK_FALSE(own.is_forwarded_here(seed, listeners));
        SUBCASE("advertised") {
            own.set_advertised({seed.written}, listeners);
        }
        SUBCASE("observed") {
            own.note_observed("203.0.113.1", seed.host);
        }
        SUBCASE("certified") {
            seed.is_certified = true;
        }
        SUBCASE("written by init") {
            seed.is_first_of_issuer = true;
        }
        CHECK(own.is_forwarded_here(seed, listeners));
    }
}

}  // namespace jetway::discovery
