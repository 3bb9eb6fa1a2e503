#include "runtime/io/lookup/lookup.h"

#include <algorithm>

#include "fixtures.h"

namespace jetway::io {

TEST_SUITE_BEGIN("io.lookup");

TEST_CASE("a name of /etc/hosts is found, with the port") {
    Loop loop;
    std::optional<Lookup::Found> found;
    const Lookup lookup(loop, Endpoint::tcp("localhost", 9001),
                        [&found](Lookup::Found answer) { found = std::move(answer); });
    CHECK_FALSE(found);
    REQUIRE(wait_for(loop, [&found] { return found.has_value(); }));
    REQUIRE(*found);
    const Endpoint first = (**found).front().endpoint();
    CHECK((first.host == "127.0.0.1" || first.host == "::1"));
    CHECK(first.port == 9001);
}

TEST_CASE("a lookup that is destroyed makes no call, and leaves nothing open") {
    Loop loop;  // its destructor checks that
    int answers = 0;
    // c-ares asks no server for a name in .onion (RFC 7686).
    for (const char* host : {"localhost", "nobody.onion"}) {
        const Lookup lookup(loop, Endpoint::tcp(host, 1), [&answers](auto) { ++answers; });
    }
    loop.run_once(std::chrono::milliseconds(20));
    CHECK(answers == 0);
}

TEST_CASE("a lookup may be destroyed by its own answer") {
    Loop loop;
    std::unique_ptr<Lookup> lookup;
    lookup = std::make_unique<Lookup>(loop, Endpoint::tcp("localhost", 1),
                                      [&lookup](auto) { lookup = nullptr; });
    CHECK(wait_for(loop, [&lookup] { return lookup == nullptr; }));
}

TEST_CASE("look_up_now leaves numbers and Unix sockets as they are, and gives each address once") {
    const base::Duration patience = std::chrono::seconds(5);
    for (const Endpoint& at : {Endpoint::tcp("127.0.0.1", 0), Endpoint::tcp("::", 9001),
                               Endpoint::unix_socket("/run/a.sock")}) {
        const auto same = look_up_now(at, patience);
        REQUIRE(same);
        CHECK(*same == std::vector<Endpoint>{at});
    }
    const auto found = look_up_now(Endpoint::tcp("localhost", 0), patience);
    REQUIRE(found);
    CHECK(std::count(found->begin(), found->end(), found->front()) == 1);
    CHECK(found->front().port == 0);
}

TEST_SUITE_END();

}  // namespace jetway::io
