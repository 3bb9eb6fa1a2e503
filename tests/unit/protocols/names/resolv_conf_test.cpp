#include "protocols/names/resolv_conf.h"

#include <doctest/doctest.h>

namespace jetway::names::testing {

TEST_SUITE("names.resolv_conf") {
    TEST_CASE("the search list and the options stay, and the mesh's domain comes last") {
        const auto after = [](std::string_view text, std::string_view host = "a") {
            return resolver_settings({.resolv_conf = text, .host_name = host}, "mesh");
        };
        CHECK(after("nameserver 192.0.2.1\n# search x\n") == "search mesh\n");
        CHECK(after("search\tx y\r\noptions ndots:2 rotate edns0") ==
              "search x y mesh\noptions ndots:2 edns0\n");
        CHECK(after("search x\ndomain y\noptions rotate\n") == "search y mesh\n");
        CHECK(after("search Mesh x\nsortlist 10.0.0.0\n") == "search x mesh\nsortlist 10.0.0.0\n");
        CHECK(after("search x\nsearch\n") == "search x mesh\n");
        CHECK(after("", "a.corp.example") == "search corp.example mesh\n");
        CHECK(after("search .\n", "a.corp.example") == "search mesh\n");
    }
}

}  // namespace jetway::names::testing
