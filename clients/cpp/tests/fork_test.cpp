// What a child of fork() inherits from a program with a client.
#include <doctest/doctest.h>
#include <jetway/client.h>
#include <sys/wait.h>

#include "code_of.h"
#include "router.h"

namespace {

// Runs `code` in a child. Returns the child's exit code, or minus the signal that ended it.
template <class Code>
int in_child(const Code& code) {
    const pid_t child = ::fork();
    if (child == 0) {
        ::alarm(20);
        ::_exit(code());
    }
    int status = 0;
    ::waitpid(child, &status, 0);
    return WIFSIGNALED(status) ? -WTERMSIG(status) : WEXITSTATUS(status);
}

// Serves `handler` with run(), and returns its answer to one request.
template <class Handler>
int answer_from(const Router& router, Handler handler) {
    const auto of_doctest = ::signal(SIGTERM, SIG_DFL);
    jetway::Client client(router.path());
    client.serve("forks", handler);
    int result = -1;
    const auto done = [&](const jetway::Envelope& answer) {
        client.close();
        result = answer.data.as<int>();
    };
    client.request("forks", {}, done, std::chrono::seconds(30));
    client.run();
    ::signal(SIGTERM, of_doctest);
    return result;
}

int connections_to(const Router& router) {
    int count = 0;
    for (int socket = 0; socket < 256; ++socket) {
        sockaddr_un peer{};
        socklen_t size = sizeof peer;
        ::getpeername(socket, reinterpret_cast<sockaddr*>(&peer), &size);
        count += router.path() == peer.sun_path ? 1 : 0;
    }
    return count;
}

}  // namespace

TEST_CASE("SIGTERM ends a child that a handler has forked") {
    const auto handler = [](const jetway::Envelope&) {
        return in_child([] { return ::raise(SIGTERM); });
    };
    CHECK(answer_from(Router(), handler) == -SIGTERM);
}

TEST_CASE("SIGTERM ends run() of a client that such a child has made") {
    Router router;
    const auto child = [&router] {
        jetway::Client own(router.path());
        own.request("nobody", {}, [](const jetway::Envelope&) { ::raise(SIGTERM); });
        own.run();
        return 7;
    };
    CHECK(answer_from(router, [&](const jetway::Envelope&) { return in_child(child); }) == 7);
}

TEST_CASE("a child that returns from the handler ends, and only the parent answers") {
    const auto handler = [](const jetway::Envelope&) {
        std::fflush(nullptr);
        const pid_t child = ::fork();
        if (child == 0) {
            ::alarm(20);
            return 99;
        }
        int status = -1;
        ::waitpid(child, &status, 0);
        return status;
    };
    CHECK(answer_from(Router(), handler) == 0);
}

TEST_CASE("a child inherits neither the connection nor a lock, and may call close()") {
    Router router;
    jetway::Client client(router.path());
    client.serve("one", [](const jetway::Envelope&) {});
    std::atomic<bool> is_done{false};
    std::thread busy([&] {
        while (!is_done) {
            client.address();
        }
    });
    const auto child = [&] {
        client.close();
        return connections_to(router);
    };
    for (int round = 0; round < 20; ++round) {
        CHECK(in_child(child) == 0);
    }
    is_done = true;
    busy.join();
    CHECK(connections_to(router) == 1);
}

TEST_CASE("a child can't use its parent's topics, and its own messages leave at exit()") {
    const Router router;
    jetway::Client client(router.path());
    jetway::Subscription numbers = client.subscribe("numbers");
    client.publish("numbers", 0);
    std::fflush(nullptr);
    in_child([&]() -> int {
        jetway::Client own(router.path());
        own.publish("numbers", code_of([&] { client.publish("numbers"); }));
        own.publish("numbers", code_of([&] { numbers.next(); }));
        numbers.close();
        for (int i = 0; i < 100; ++i) {
            own.publish("numbers", i);
        }
        std::exit(0);
    });
    const auto next = [&] { return numbers.next(std::chrono::seconds(30)).value().data; };
    CHECK(next().as<int>() == 0);
    CHECK(next().as<std::string>() == "closed");
    CHECK(next().as<std::string>() == "closed");
    for (int i = 0; i < 100; ++i) {
        REQUIRE(next().as<int>() == i);
    }
}
