#include "runtime/client/service_dialler.h"

#include <optional>

#include "fake_router.h"

namespace jetway::client {
namespace {

using envelope::Kind;
using Stream = std::unique_ptr<io::Stream>;

struct Reader final : io::StreamHandler {
    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>&) override {
        base::append(received, bytes);
    }
    void on_writable() override {}
    void on_closed(const base::Error&) override {}

    base::Bytes received;
};

// Dials `db` through the router at `at`, and calls `meanwhile` in every turn.
base::Result<Stream> dial(Runtime& runtime, const io::Endpoint& at, io::StreamHandler& handler,
                          const std::function<void()>& meanwhile,
                          base::Duration timeout = std::chrono::seconds(5)) {
    Options options;
    options.timeout = timeout;
    std::optional<base::Result<Stream>> result;
    const ServiceDialler dialler(runtime.loop(), transport::Target(at), options, "db",
                                 [&](base::Result<Stream> stream) {
                                     if (stream) {
                                         (*stream)->set_handler(&handler);
                                     }
                                     result.emplace(std::move(stream));
                                 });
    REQUIRE(runtime.wait_until(
        [&] {
            meanwhile();
            return result.has_value();
        },
        runtime.now() + std::chrono::seconds(10)));
    return std::move(*result);
}

}  // namespace

TEST_SUITE_BEGIN("client.service_dialler");

TEST_CASE("it says which service it wants, and gives a stream when the router has answered") {
    Runtime runtime;
    FakeRouter router(runtime);
    router.greets = false;
    Reader reader;
    bool greeted = false;
    const auto stream = dial(runtime, router.at(), reader, [&] {
        if (!greeted && !router.of(Kind::hello).empty()) {
            greeted = true;
            router.greet();
            router.send(Kind::data, {'h', 'i'});  // the service speaks first
        }
    });
    REQUIRE(stream);
    const auto hello = envelope::read_hello(router.of(Kind::hello).front()->body, 0);
    REQUIRE(hello);
    CHECK(hello->connect == "db");
    CHECK(runtime.wait_until([&] { return reader.received.size() == 2; },
                             runtime.now() + std::chrono::seconds(5)));
    CHECK(base::as_text(reader.received) == "hi");
}

TEST_CASE("it passes on why there is no connection") {
    Runtime runtime;
    Reader reader;
    SUBCASE("the router refuses") {
        FakeRouter router(runtime);
        router.greets = false;
        const auto stream = dial(runtime, router.at(), reader, [&] {
            if (!router.of(Kind::hello).empty()) {
                base::Bytes goodbye;
                envelope::append_goodbye(goodbye, {"no-instance", "nobody is there"});
                router.send(Kind::goodbye, goodbye);
            }
        });
        REQUIRE_FALSE(stream);
        CHECK(stream.error().code == "no-instance");
        CHECK(stream.error().detail == "nobody is there");
    }
    SUBCASE("the router says nothing") {
        FakeRouter router(runtime);
        router.greets = false;
        const auto stream = dial(
            runtime, router.at(), reader, [] {}, std::chrono::milliseconds(20));
        REQUIRE_FALSE(stream);
        CHECK(stream.error().code == "timeout");
    }
    SUBCASE("there is no router") {
        const TemporaryFolder folder;
        const auto stream =
            dial(runtime, io::Endpoint::unix_socket(folder.path + "/x.sock"), reader, [] {});
        REQUIRE_FALSE(stream);
        CHECK(stream.error().code == "no-router");
    }
}

TEST_SUITE_END();
}  // namespace jetway::client
