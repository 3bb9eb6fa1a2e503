// Trace context on threads and in callbacks. clients/conformance tests the rest.
#include <doctest/doctest.h>
#include <jetway/client.h>

#include <future>

#include "router.h"

using jetway::Answer;
using jetway::Client;
using jetway::Envelope;
using jetway::Headers;
using jetway::Value;

namespace {

constexpr jetway::Duration answer_timeout = std::chrono::seconds(30);

Headers traced(const std::string& id = "a") {
    return {{"traceparent", id}, {"tracestate", "k=v"}};
}

// The service `spy` answers with the headers that it got.
struct Mesh {
    Mesh() {
        spy.serve("spy", [](const Envelope& asked) { return Value(asked.headers); });
    }
    ~Mesh() {
        service.close();
        spy.close();
        for (std::thread& thread : threads) {
            thread.join();
        }
    }

    void run() {
        threads.emplace_back([this] { spy.run(); });
        threads.emplace_back([this] { service.run(); });
    }
    Envelope ask(const std::string& name, const Headers& headers = {}) {
        return caller.request(name, {}, answer_timeout, headers);
    }

    Router router;
    Client spy{router.path()};
    Client service{router.path()};
    Client caller{router.path()};
    std::vector<std::thread> threads;
};

}  // namespace

TEST_CASE_FIXTURE(Mesh, "concurrent handlers pass on their own trace context, with any client") {
    std::promise<void> begun[2];
    std::atomic<int> count{0};
    service.serve("front",
                  [&](const Envelope&) {
                      const int number = count++;
                      if (number < 2) {
                          begun[number].set_value();
                          begun[1 - number].get_future().wait_for(answer_timeout);
                      }
                      return ask("spy").data;
                  },
                  {2});
    run();
    auto other = std::async(std::launch::async, [&] { return ask("front", traced("b")); });
    CHECK(ask("front", traced()).data.as<Headers>() == traced());
    CHECK(other.get().data.as<Headers>() == traced("b"));
    CHECK(ask("front").data.as<Headers>().empty());
}

TEST_CASE_FIXTURE(Mesh, "a deferred answer has the trace context of its own request") {
    std::promise<Answer> kept;
    service.serve("keep", [&](const Envelope&, const Answer& answer) { kept.set_value(answer); });
    std::future<Answer> deferred = kept.get_future();
    service.serve("give", [&](const Envelope&) { deferred.get()(1); });
    run();
    Headers headers;
    bool from_handler = true;
    SUBCASE("given by another handler, without a context") {}
    SUBCASE("given by another handler, with a context") {
        headers = traced();
    }
    SUBCASE("given on another thread") {
        headers = traced();
        from_handler = false;
    }
    auto first = std::async(std::launch::async, [&] { return ask("keep", headers); });
    REQUIRE(deferred.wait_for(answer_timeout) == std::future_status::ready);
    if (from_handler) {
        CHECK(ask("give", traced("b")).headers == traced("b"));
    } else {
        deferred.get()(1);
    }
    CHECK(first.get().headers == headers);
}

TEST_CASE_FIXTURE(Mesh, "the callback of a nested request has its handler's trace context") {
    service.serve("front", [&](const Envelope&, const Answer& answer) {
        service.request(
            "spy", {}, [&, answer](const Envelope&) { answer(ask("spy").data); }, answer_timeout);
    });
    run();
    CHECK(ask("front", traced()).data.as<Headers>() == traced());
    CHECK(ask("front").data.as<Headers>().empty());
}

TEST_CASE_FIXTURE(Mesh,
                  "a client's callbacks get no trace context from the handler that runs them") {
    std::optional<Headers> in_callback;
    service.serve("front", [&](const Envelope&) {
        jetway::Options options;
        options.on_connect = [&](const std::string&) {
            in_callback = ask("spy").data.as<Headers>();
        };
        Client inner(router.path(), options);
        inner.request("spy", {}, answer_timeout);
        inner.process();
        return ask("spy").data;
    });
    run();
    CHECK(ask("front", traced()).data.as<Headers>() == traced());
    CHECK(in_callback == Headers());
}
