#include "envelope/instance_address.h"

#include <doctest/doctest.h>

using namespace jetway;
using envelope::InstanceAddress;
using envelope::parse_instance_address;
using Scheme = InstanceAddress::Scheme;

namespace {

InstanceAddress parsed(std::string_view text) {
    const base::Result<InstanceAddress> address = parse_instance_address(text);
    INFO(text, ": ", address ? std::string() : address.error().detail);
    REQUIRE(address.has_value());
    return *address;
}

}  // namespace

TEST_SUITE("envelope.instance_address") {
    TEST_CASE("a server with any protocol, over TCP or a Unix socket") {
        const InstanceAddress address = parsed("tcp://DB.lan:5432");
        CHECK(address.scheme == Scheme::tcp);
        CHECK(address.host == "db.lan");
        CHECK(address.port == 5432);
        CHECK(address.text() == "tcp://db.lan:5432");
        CHECK(parsed("tcp://[FD00::2%eth0]:1").text() == "tcp://[fd00::2%eth0]:1");
        CHECK(parsed("unix:///run/db!1.sock").socket == "/run/db!1.sock");
        CHECK(parsed("unix:///run/db.sock").text() == "unix:///run/db.sock");
        CHECK_FALSE(address.speaks_ninep());
        CHECK_FALSE(parsed("unix:///run/db.sock").speaks_ninep());
    }

    TEST_CASE("HTTP has its usual ports") {
        CHECK(parsed("http://web.lan").text() == "http://web.lan:80");
        CHECK(parsed("https://web.lan/").text() == "https://web.lan:443");
        CHECK(parsed("https://[::1]").text() == "https://[::1]:443");
        CHECK(parsed("http://[::1]:8080/") == parsed("http://[::1]:8080"));
        CHECK_FALSE(parsed("http://web.lan").speaks_ninep());
    }

    TEST_CASE("a 9P server has a directory for the service") {
        const InstanceAddress address = parsed("9p://Web.lan:564/srv/web/");
        CHECK(address.scheme == Scheme::ninep);
        CHECK(address.path == "/srv/web");
        CHECK(address.text() == "9p://web.lan:564/srv/web");
        CHECK(address.speaks_ninep());
        CHECK(parsed("9p://web.lan:564").path == "/");
        CHECK(parsed("9p://web.lan:564/").text() == "9p://web.lan:564");
        CHECK(parsed("9p://[FD00::2]:564/a").host == "fd00::2");
        const InstanceAddress socket = parsed("9p+unix:///run/web.sock!/srv/web");
        CHECK(socket.scheme == Scheme::ninep_unix);
        CHECK(socket.socket == "/run/web.sock");
        CHECK(socket.path == "/srv/web");
        CHECK(socket.text() == "9p+unix:///run/web.sock!/srv/web");
        CHECK(socket.speaks_ninep());
        CHECK(parsed("9p+unix:///run/web.sock!/").text() == "9p+unix:///run/web.sock");
    }

    TEST_CASE("other machines connect only to 9P servers that they can reach") {
        CHECK_FALSE(parsed("9p://10.0.0.2:564").is_local());
        for (const char* local :
             {"9p+unix:///run/web.sock", "9p://127.3.0.1:564", "9p://[::1]:564",
              "9p://localhost:564", "tcp://10.0.0.2:5432", "http://web.lan", "unix:///run/x"}) {
            CHECK(parsed(local).is_local());
        }
    }

    TEST_CASE("the short forms, and an address with a directory, mean 9P") {
        CHECK(parsed("10.0.0.2:564/srv/web").text() == "9p://10.0.0.2:564/srv/web");
        CHECK(parsed("[fd00::2]:564").text() == "9p://[fd00::2]:564");
        CHECK(parsed("tcp://web:564/srv").text() == "9p://web:564/srv");
        CHECK(parsed("unix:///run/w!/srv/web").text() == "9p+unix:///run/w!/srv/web");
        CHECK(parsed("unix:/run/w").text() == "9p+unix:///run/w");
        CHECK(parsed("TCP://web:564").text() == "tcp://web:564");
        CHECK(parsed("unix:///run/w!x").text() == "unix:///run/w!x");
    }

    TEST_CASE("a path without a scheme is refused, and the error says what to write") {
        const auto why = [](std::string_view text) {
            return parse_instance_address(text).error().detail;
        };
        CHECK(why("/run/x.sock") ==
              "`/run/x.sock` has no scheme: write `9p+unix:///run/x.sock` if it is a 9P server, "
              "or else `unix:///run/x.sock`");
        CHECK(why("tls://web:564") ==
              "unknown scheme `tls`: expected tcp, http, https, unix, 9p or 9p+unix");
    }

    TEST_CASE("a text that isn't an address is refused") {
        for (const std::string& bad :
             {std::string(),
              std::string("web"),
              std::string("://web:564"),
              std::string("tcp://"),
              std::string("tcp://10.0.0.2"),
              std::string("tcp://:564"),
              std::string("tcp://web:0"),
              std::string("tcp://web:65536"),
              std::string("tcp://web:x"),
              std::string("tcp://tls://web:1"),
              std::string("http://"),
              std::string("http://web/a"),
              std::string("http://::1"),
              std::string("9p://10.0.0.2/srv"),
              std::string("9p://web:564x/a"),
              std::string("9p://web:564//a"),
              std::string("9p://web:564/a/../b"),
              std::string("9p://web:564/./b"),
              std::string("9p://web:564/a b"),
              std::string("9p://web:564/a\n"),
              std::string("9p://web:564/\xc3\xa9"),
              std::string("9p://::1:564"),
              std::string("9p://[::1]564"),
              std::string("9p://[web]:564"),
              std::string("9p://-web:564"),
              std::string("unix:run/w"),
              std::string("unix://web.sock"),
              std::string("unix:///run/"),
              std::string("unix:///"),
              std::string("unix://"),
              std::string("unix:///run/../w"),
              std::string("9p+unix:///run/w!srv"),
              std::string("unix:///") + std::string(107, 'a'),
              "9p://web:564/" + std::string(envelope::max_instance_address, 'a')}) {
            INFO(bad);
            const auto address = parse_instance_address(bad);
            REQUIRE_FALSE(address.has_value());
            CHECK(address.error().code == "EINVAL");
            CHECK_FALSE(address.error().detail.empty());
        }
    }

    TEST_CASE("the longest address is as long when it is written again") {
        const std::string start = "9p://web:564/";
        const std::string longest =
            start + std::string(envelope::max_instance_address - start.size(), 'a');
        CHECK(parsed(longest).text() == longest);
        const std::string web = "http://" + std::string(253, 'a');
        CHECK(parsed(web).text() == web + ":80");
    }
}
