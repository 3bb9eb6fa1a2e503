#include "protocols/names/resolved_conf.h"

#include <doctest/doctest.h>

namespace jetway::names {

namespace {

std::string servers_after(std::initializer_list<std::string_view> files) {
    ResolvedConf conf;
    for (const std::string_view file : files) {
        conf.read(file);
    }
    std::string places;
    for (const base::Address& server : conf.servers) {
        places += server.place() + " ";
    }
    return places;
}

}  // namespace

TEST_SUITE("names.resolved_conf") {
    TEST_CASE("a server can have a port, an interface and a name") {
        CHECK(servers_after({"[Resolve]\nDNS=192.0.2.1 192.0.2.2:5353%lan#dns.example 2001:db8::1\n"
                             "DNS = [2001:db8::2]:54#dns.example fe80::1%lan\n"}) ==
              "192.0.2.1:53 192.0.2.2:5353 [2001:db8::1]:53 [2001:db8::2]:54 [fe80::1%lan]:53 ");
    }

    TEST_CASE("files add servers, and an empty value drops the earlier ones") {
        CHECK(servers_after({"[Resolve]\nDNS=192.0.2.1",
                             "[Resolve]\r\nDNS=192.0.2.2 \\\r\n 192.0.2.3\r\n"}) ==
              "192.0.2.1:53 192.0.2.2:53 192.0.2.3:53 ");
        CHECK(servers_after({"[Resolve]\nDNS=192.0.2.1", "[Resolve]\nDNS=\nDNS=192.0.2.2"}) ==
              "192.0.2.2:53 ");
    }

    TEST_CASE("comments and other keys name no server") {
        CHECK(servers_after({"DNS=192.0.2.1\n[Resolve]\n#DNS=192.0.2.2\nFallbackDNS=192.0.2.3\n"})
                  .empty());
    }

    TEST_CASE("the last DNSOverTLS counts") {
        ResolvedConf conf;
        conf.read("[Resolve]\nDNSOverTLS=opportunistic");
        CHECK(conf.uses_tls);
        conf.read("[Resolve]\nDNSOverTLS=no");
        CHECK_FALSE(conf.uses_tls);
    }

    TEST_CASE("the fallback counts only while no other server is known") {
        ResolvedConf conf;
        CHECK_FALSE(conf.has_only_fallback({}));
        conf.read(
            "[Resolve]\nFallbackDNS=192.0.2.9\nFallbackDNS=\nFallbackDNS=192.0.2.1#a.example\n");
        CHECK(conf.has_only_fallback({}));
        CHECK(conf.has_only_fallback({"192.0.2.1"}));
        CHECK_FALSE(conf.has_only_fallback({"192.0.2.9"}));
        conf.read("[Resolve]\nDNS=192.0.2.1\n");
        CHECK_FALSE(conf.has_only_fallback({"192.0.2.1"}));
    }
}

}  // namespace jetway::names
