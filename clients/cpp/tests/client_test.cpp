// Clients with threads, over a real socket. What clients of all languages must do is tested by clients/conformance.
#include <doctest/doctest.h>
#include <jetway/client.h>
#include <sys/wait.h>

#include <future>

#include "code_of.h"
#include "router.h"

using jetway::Answer;
using jetway::Client;
using jetway::Envelope;
using jetway::JetwayError;
using jetway::Value;
using namespace std::chrono_literals;

namespace {

constexpr auto patience = 30s;

// A loop as a program could have it. Returns when `done` says so.
template <class Done>
void loop(Client& client, const Done& done) {
    pollfd due{client.fd(), POLLIN, 0};
    while (!done()) {
        REQUIRE(::poll(&due, 1, 30'000) == 1);
        client.process();
    }
}

}  // namespace

TEST_CASE("a service answers, and run() ends with close()") {
    Router router;
    Client service(router.path());
    service.serve("adder", [](const Envelope& asked) {
        return asked.data[0].as<int>() + asked.data[1].as<int>();
    });
    std::thread running([&] { service.run(); });
    Client client(router.path());
    const Envelope answer = client.request("adder", Value::Array{1, 2}, patience);
    CHECK(answer.data.as<int>() == 3);
    CHECK(answer.source == "adder@a");
    CHECK(code_of([&] { client.request("adder", "wrong", patience); }) == "bad-data");
    CHECK(code_of([&] { client.request("nobody", {}, patience); }) == "no-route");
    service.close();
    running.join();
    CHECK(code_of([&] { service.request("adder"); }) == "closed");
    CHECK(service.address().empty());
}

TEST_CASE("handlers and callbacks run on the thread of run(), and on no other") {
    Router router;
    std::set<std::thread::id>
        threads;  // without a mutex: ThreadSanitizer would notice a second thread
    jetway::Options options;
    options.on_connect = [&](const std::string&) { threads.insert(std::this_thread::get_id()); };
    Client client(router.path(), options);
    client.serve("one", [&](const Envelope&) { threads.insert(std::this_thread::get_id()); });
    client.serve("two", [&](const Envelope& asked) {
        threads.insert(std::this_thread::get_id());
        client.request(
            "one", asked.data,
            [&](const Envelope&) {
                threads.insert(std::this_thread::get_id());
                client.close();  // run() does the rest
            },
            patience);
    });
    client.send("two");
    client.run();
    CHECK(threads == std::set<std::thread::id>{std::this_thread::get_id()});
}

TEST_CASE("a handler with a concurrency of 3 works on 3 requests at once") {
    Router router;
    Client service(router.path());
    std::mutex mutex;
    std::condition_variable changed;
    int together = 0;
    service.serve("slow",
                  [&](const Envelope& asked) {
                      std::unique_lock<std::mutex> lock(mutex);
                      ++together;
                      changed.notify_all();
                      return changed.wait_for(lock, patience, [&] { return together == 3; })
                                 ? asked.data
                                 : Value("alone");
                  },
                  {3});
    std::thread running([&] { service.run(); });
    Client client(router.path());
    std::vector<std::future<int>> answers;
    for (int i = 0; i < 3; ++i) {
        answers.push_back(std::async(std::launch::async, [&client, i] {
            return client.request("slow", i, patience).data.as<int>();
        }));
    }
    for (int i = 0; i < 3; ++i) {
        CHECK(answers[static_cast<std::size_t>(i)].get() == i);
    }
    service.close();
    running.join();
}

TEST_CASE("an answer can come later and from another thread, and a forgotten one is `failed`") {
    Router router;
    Client client(router.path());
    std::vector<std::thread> threads;
    client.serve("later", [&](const Envelope& asked, const Answer& answer) {
        threads.emplace_back([answer, data = asked.data] { answer(data); });
    });
    client.serve("never", [](const Envelope&, const Answer&) {});
    std::string later;
    std::string never;
    client.request(
        "later", "x", [&](const Envelope& answer) { later = answer.data.as<std::string>(); },
        patience);
    client.request(
        "never", {}, [&](const Envelope& answer) { never = answer.error->code; }, patience);
    loop(client, [&] { return !later.empty() && !never.empty(); });
    CHECK(later == "x");
    CHECK(never == "failed");
    for (std::thread& thread : threads) {
        thread.join();
    }
}

TEST_CASE("a loop of the program's own keeps its descriptor when the connection breaks") {
    Router router;
    int connected = 0;
    jetway::Options options;
    options.on_connect = [&](const std::string&) { ++connected; };
    options.log = [](int, std::string_view) {};
    Client client(router.path(), options);
    const int fd = client.fd();
    client.serve("echoer", [](const Envelope& asked) { return asked.data; });
    loop(client, [&] { return connected == 1; });
    router.break_connections();
    loop(client, [&] { return connected == 2; });
    std::string answer;
    client.request(
        "echoer", "again", [&](const Envelope& got) { answer = got.data.as<std::string>(); },
        patience);
    loop(client, [&] { return !answer.empty(); });
    CHECK(answer == "again");
    CHECK(client.fd() == fd);
}

TEST_CASE("threads share a client, and each gets its own answers") {
    Router router;
    Client client(router.path());
    client.serve("echoer", [](const Envelope& asked) { return asked.data; });
    std::thread running([&] { client.run(); });
    std::atomic<int> good{0};
    std::vector<std::thread> threads;
    for (int thread = 0; thread < 4; ++thread) {
        threads.emplace_back([&, thread] {
            for (int i = 0; i < 250; ++i) {
                const int number = 1000 * thread + i;
                good += client.request("echoer", number, patience).data.as<int>() == number ? 1 : 0;
            }
        });
    }
    for (std::thread& thread : threads) {
        thread.join();
    }
    CHECK(good == 1000);
    client.close();
    running.join();
}

TEST_CASE("SIGTERM ends run(), which then leaves the signal as it was") {
    Router router;
    Client client(router.path());
    client.serve("quitter", [](const Envelope&) { ::kill(::getpid(), SIGTERM); });
    client.send("quitter");
    client.run();
    struct sigaction now {};
    ::sigaction(SIGTERM, nullptr, &now);
    CHECK((now.sa_handler == SIG_DFL));
}

TEST_CASE("after fork(), the child's copy of a client says `closed`, and a new one works") {
    Router router;
    Client client(router.path());
    client.serve("echoer", [](const Envelope& asked) { return asked.data; });
    std::string answer;
    client.request(
        "echoer", "parent", [&](const Envelope& got) { answer = got.data.as<std::string>(); },
        patience);
    const pid_t child = ::fork();
    if (child == 0) {
        const bool is_closed = code_of([&] { client.request("echoer"); }) == "closed";
        Client own(router.path());
        const bool works = code_of([&] { own.request("nobody", {}, patience); }) == "no-route";
        ::_exit(is_closed && works ? 0 : 1);
    }
    loop(client, [&] { return !answer.empty(); });
    int status = -1;
    CHECK(::waitpid(child, &status, 0) == child);
    CHECK(status == 0);
}

TEST_CASE("wrong use is told at once") {
    CHECK(code_of([] { Client client("nowhere"); }) == "usage");
    Router router;
    Client client(router.path());
    client.serve("one", [](const Envelope&) {});
    CHECK(code_of([&] { client.serve("one", [](const Envelope&) {}); }) == "usage");
    CHECK(code_of([&] { client.serve("two", [](const Envelope&) {}, {0}); }) == "usage");
}

TEST_CASE("a failed message is logged once, and before run() or close() calls on_error") {
    const Router router;
    int lines = 0;
    int errors = 0;
    jetway::Options options;
    options.log = [&](int, std::string_view text) {
        lines += text.find("refused: no-route") == 0 ? 1 : 0;
    };
    options.on_error = [&](const JetwayError&) { ++errors; };
    Client client(router.path(), options);
    client.send("far");
    CHECK(code_of([&] { client.request("nobody", {}, patience); }) == "no-route");
    CHECK((lines == 1 && errors == 0));
    client.close();
    CHECK((lines == 1 && errors == 1));
}

TEST_CASE("each kind of call fails with `version` at a router without flows, and has not run") {
    const Router router(false);
    const std::function<void(Client&)> calls[] = {
        [](Client& client) { client.request("adder"); },
        [](Client& client) { client.send("adder"); },
        [](Client& client) { client.stream("adder"); },
        [](Client& client) { client.serve("adder", [](const Envelope&) {}); },
        [](Client& client) { client.publish("temp"); },
        [](Client& client) { (void)client.subscribe("temp"); }};
    jetway::Options options;
    options.timeout = patience;
    options.log = [](int, std::string_view) {};
    for (const auto& call : calls) {
        Client client(router.path(), options);
        try {
            call(client);
            FAIL("the call has succeeded");
        } catch (const JetwayError& error) {
            CHECK(error.code == "version");
            CHECK_FALSE(error.may_have_run);
        }
    }
}
