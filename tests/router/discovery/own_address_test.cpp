#include "router/discovery/own_address.h"

#include <doctest/doctest.h>

namespace jetway::discovery {

namespace {

std::string announced_for(const OwnAddress& own, std::string_view listener = "0.0.0.0:9001") {
    const std::vector<std::string> all = own.announced({*base::parse_address(listener)});
    return all.empty() ? std::string() : all.front();
}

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
}

}  // namespace jetway::discovery
