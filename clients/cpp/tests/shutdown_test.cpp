// How signals, close() and exit() end a client.
#include <doctest/doctest.h>
#include <jetway/client.h>
#include <sys/wait.h>

#include "router.h"

using namespace std::chrono_literals;
namespace detail = jetway::detail;

TEST_CASE("a signal that a parent forwards counts once") {
    detail::SignalCount signals;
    const detail::Time start(1h);
    CHECK(signals.add(SIGINT, start));
    CHECK_FALSE(signals.add(SIGINT, start + 1ms));
    CHECK_FALSE(signals.add(SIGTERM, start + 249ms));
    CHECK(signals.add(SIGINT, start + 250ms));
    CHECK_FALSE(signals.add(SIGINT, start + 251ms));
    CHECK(signals.count() == 2);
}

TEST_CASE("only a close() with a timeout of its own shortens an earlier one") {
    detail::Protocol protocol({}, {{}, {}, {}, [](int, const std::string&) {}, {}});
    detail::Services services(protocol);
    const detail::Time now(1h);
    services.inbox().add("slow", {}, 1, detail::Runner::main, {});
    detail::Frame job;
    job.body = detail::pack(jetway::Value::Map{{"source", "a@a"}, {"destination", "slow"}});
    services.put(detail::Incoming(job), now);
    services.close(now, jetway::Duration::max());
    CHECK((services.turn(now, [] {}) == detail::Time::max()));
    services.close(now, 60s);
    services.close(now, detail::Services::usual_drain);
    CHECK((services.turn(now, [] {}) == now + 60s));
    services.close(now, 8s);
    CHECK((services.turn(now, [] {}) == now + 8s));
    services.on_stop_signal(now);
    CHECK_FALSE(services.has_given_up_jobs());
    services.close(now, 1s);
    services.turn(now + 1s, [] {});
    CHECK(services.has_given_up_jobs());
}

TEST_CASE("after a doubled signal, a handler sees that its client stops, and still answers") {
    Router router;
    jetway::Client worker(router.path());
    worker.serve("endless", [&](const jetway::Envelope&) {
        const bool was_open = !worker.is_stopping();
        ::raise(SIGTERM);
        ::raise(SIGTERM);
        while (!worker.is_stopping()) {
            std::this_thread::yield();
        }
        return was_open;
    });
    std::thread running([&] { worker.run(); });
    CHECK(jetway::Client(router.path()).request("endless", {}, 30s).data.as<bool>());
    running.join();
}

TEST_CASE("a callback can destroy its client, as exit() does with a static one") {
    Router router;
    const pid_t child = ::fork();
    if (child == 0) {
        ::alarm(20);
        auto client = std::make_unique<jetway::Client>(router.path());
        client->request("nobody", {}, [&](const jetway::Envelope&) {
            client.reset();
            ::_exit(7);
        });
        client->run();
        ::_exit(1);
    }
    int status = 0;
    ::waitpid(child, &status, 0);
    CHECK(WEXITSTATUS(status) == 7);
}
