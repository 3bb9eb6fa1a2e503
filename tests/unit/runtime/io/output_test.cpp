#include "runtime/io/processes/output.h"

#include <fcntl.h>
#include <pty.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>

#include "tests/unit/runtime/io/fixtures.h"

namespace jetway::io {

TEST_CASE("output that nobody reads is dropped whole and counted, and the rest arrives in order") {
    std::array<int, 2> ends{};
    SUBCASE("a pipe") {
        REQUIRE(::pipe(ends.data()) == 0);
    }
    SUBCASE("a socket") {
        REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()) == 0);
    }
    SUBCASE("a terminal") {
        REQUIRE(::openpty(ends.data(), &ends[1], nullptr, nullptr, nullptr) == 0);
    }
    Loop loop;
    Output output(loop, ends[1]);
    std::string accepted;
    for (int number = 0; output.dropped() < 3; ++number) {
        const std::string text = std::to_string(number) + std::string(5'000, '.');
        accepted += output.write(text) ? text : "";
    }
    CHECK((::fcntl(ends[1], F_GETFL) & O_NONBLOCK) == 0);

    ::fcntl(ends[0], F_SETFL, O_NONBLOCK);
    std::string received;
    CHECK(wait_for(loop, [&] {
        std::array<char, 4'096> part{};
        for (ssize_t size = 0; (size = ::read(ends[0], part.data(), part.size())) > 0;) {
            received.append(part.data(), static_cast<std::size_t>(size));
        }
        return received == accepted;
    }));
    ::close(ends[0]);
    ::close(ends[1]);
}

}  // namespace jetway::io
