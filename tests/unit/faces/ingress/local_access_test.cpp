#include "faces/ingress/local_access.h"

#include <doctest/doctest.h>

namespace jetway::ingress {

TEST_SUITE("ingress.local_access") {
    TEST_CASE("a server that has left the configuration is cut off while a process can have it") {
        LocalAccess access;
        const Server server{.name = "a:80", .address = {}, .local_service = "web"};
        CHECK_FALSE(access.update({{"to:web", {server}}}, {}));
        CHECK(access.update({}, {{"web", Service{.is_local_forbidden = true}}}));
        const std::vector<std::string> ended{"shutdown session 0x1", "shutdown session 0x3"};
        CHECK(access.stream_shutdowns("0x1: fe=ingress be=to:web srv=a:80 age=1s\n"
                                      "0x2: fe=ingress be=to:other srv=a:80 age=1s\n"
                                      "0x3: in an unknown format\n\n") == ended);
        access.on_reloaded(base::Instant(std::chrono::hours(5)));
        CHECK(access.services().contains("web"));
        access.on_reloaded(base::Instant(std::chrono::hours(7)));
        CHECK(access.services().empty());
    }
}

}  // namespace jetway::ingress
