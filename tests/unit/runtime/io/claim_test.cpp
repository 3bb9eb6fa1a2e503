#include "runtime/io/processes/claim.h"

#include <doctest/doctest.h>
#include <unistd.h>

namespace jetway::io {

TEST_SUITE("io.claim") {
    TEST_CASE("a name belongs to one until it is given back") {
        const std::string name = "jetway test " + std::to_string(::getpid());
        auto first = Claim::take(name);
        REQUIRE(first);
        CHECK(Claim::take(name).error().code == "EADDRINUSE");
        CHECK(Claim::take(name + " other"));
        first->reset();
        CHECK(Claim::take(name));
    }
}

}  // namespace jetway::io
