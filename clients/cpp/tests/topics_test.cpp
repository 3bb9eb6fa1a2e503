// Topics with threads and loops, and the client's bounds. clients/conformance tests the protocol.
#include <doctest/doctest.h>
#include <jetway/client.h>

#include "code_of.h"
#include "router.h"

TEST_CASE("the messages of several threads arrive in each thread's order, without a flush") {
    constexpr int count = 2'000;
    const Router router;
    jetway::Client publisher(router.path());
    jetway::Client subscriber(router.path());
    jetway::Subscription all = subscriber.subscribe("numbers/*");
    const auto publish = [&](const char* topic) {
        for (int i = 0; i < count; ++i) {
            publisher.publish(topic, i);
        }
    };
    std::thread other(publish, "numbers/a");
    publish("numbers/b");
    other.join();
    std::map<std::string, int> next;
    for (const jetway::TopicMessage& message : all) {
        REQUIRE(message.data.as<int>() == next[message.topic]++);
        if (next["numbers/a"] + next["numbers/b"] == 2 * count) {
            all.close();
        }
    }
}

TEST_CASE("a subscription may outlive its client, which wakes its reader") {
    const Router router;
    auto client = std::make_unique<jetway::Client>(router.path());
    jetway::Subscription quiet = client->subscribe("quiet");
    CHECK(!quiet.next(jetway::Duration::zero()));
    CHECK(!quiet.is_closed());
    std::thread reader([&] { CHECK(!quiet.next()); });
    client.reset();
    reader.join();
    CHECK(quiet.is_closed());
}

TEST_CASE("a program's own loop gets messages, also after its callback has thrown") {
    const Router router;
    jetway::Options options;
    options.log = [](int, std::string_view) {};
    jetway::Client client(router.path(), options);
    int seen = 0;
    const auto numbers = client.subscribe("numbers", {}, [&](const jetway::TopicMessage& message) {
        CHECK(message.data.as<int>() == seen);
        if (++seen == 3) {
            throw std::runtime_error("three");
        }
    });
    for (int i = 0; i < 600; ++i) {
        client.publish("numbers", i);
    }
    for (pollfd due{client.fd(), POLLIN, 0}; seen < 600; client.process()) {
        REQUIRE(::poll(&due, 1, 30'000) == 1);
    }
}

TEST_CASE("a callback that always has another message doesn't starve handlers") {
    const Router router;
    jetway::Client client(router.path());
    const auto again = [&](const jetway::TopicMessage&) {
        client.publish("busy");
        client.flush();
    };
    const auto busy = client.subscribe("busy", {}, again);
    client.serve("stop", [&](const jetway::Envelope&) { client.close(); });
    again({});
    client.send("stop");
    client.run();
    CHECK(busy.is_closed());
}

TEST_CASE("a callback needs no options, and a wildcard of MQTT is refused") {
    const Router router;
    jetway::Options options;
    options.on_error = [](const jetway::JetwayError& why) { FAIL(why.code); };
    jetway::Client client(router.path(), options);
    const auto plain = client.subscribe("temp/c#", {});
    const auto literal = client.subscribe("temp/*", [&](const auto& message) {
        CHECK(message.topic == "temp/#");
        client.close();
    });
    client.publish("temp/#");
    client.run();
    CHECK_THROWS_WITH(jetway::detail::check_topic("temp/#", true), doctest::Contains("`temp/**`"));
    CHECK_THROWS_WITH(jetway::detail::check_topic("temp/+/a", true),
                      doctest::Contains("`temp/*/a`"));
    for (const char* filter : {"#", "+/hall", ">", "*/hall", "**"}) {
        CHECK_THROWS_WITH(jetway::detail::check_topic(filter, true),
                          doctest::Contains("can't be a wildcard"));
    }
}

TEST_CASE("a subscriber waits for its router, until it comes or the client closes") {
    const std::string path = "/tmp/jetway-test-" + std::to_string(::getpid()) + "-late.sock";
    const Router router;
    jetway::Options options;
    options.timeout = std::chrono::milliseconds(1);
    options.log = [](int, std::string_view) {};
    jetway::Client client(path, options);
    jetway::Subscribing impatient;
    impatient.wait_for_router = false;
    std::string code = "waits";
    std::thread subscriber([&] {
        try {
            code = client.subscribe("temp/*").is_closed() ? "closed" : "open";
        } catch (const jetway::JetwayError& error) {
            code = error.code;
        }
    });
    CHECK_THROWS_WITH((void)client.subscribe("temp/*", impatient), doctest::Contains("no-router"));
    SUBCASE("it comes") {
        CHECK(::symlink(router.path().c_str(), path.c_str()) == 0);
        subscriber.join();
        ::unlink(path.c_str());
        CHECK(code == "open");
    }
    SUBCASE("the client closes") {
        client.close();
        subscriber.join();
        CHECK(code == "closed");
    }
}

TEST_CASE("kept messages are fitted to the frames of the next router") {
    constexpr std::size_t max_frame = 10'000;
    std::vector<std::string> reported;
    jetway::detail::Topics topics(
        [&](const jetway::JetwayError& why) { reported.push_back(why.code); });
    for (int i = 0; i < 100; ++i) {
        topics.publish("kept", std::string(i == 50 ? max_frame : 500, 'x'));
    }
    topics.opened(max_frame, {});
    jetway::Bytes output;
    topics.write_to(output);
    jetway::detail::FrameReader reader;
    reader.add(output.data(), output.size());
    std::uint64_t count = 0;
    for (jetway::detail::Frame frame; reader.next(frame);) {
        CHECK(frame.body.size() < max_frame);
        const jetway::Value body = jetway::detail::Unpacker(frame.body).value();
        count += body[0] == "publish" ? body.array().size() / 2 : 0;
    }
    CHECK(count == 99);
    CHECK(reported == std::vector<std::string>{"too-large"});
    CHECK(code_of([&] { topics.publish("kept", std::string(max_frame, 'x')); }) == "too-large");
}

TEST_CASE("a renewed subscription fits into the router's frames, however many values it shows") {
    using Array = jetway::Value::Array;
    constexpr std::size_t max_frame = 10'000;
    jetway::detail::Topics topics([](const jetway::JetwayError& why) { FAIL(why.code); });
    topics.opened(max_frame, {});
    jetway::Subscribing options;
    options.latest = true;
    const std::uint32_t id = topics.subscribe("doors/*", options, {});
    for (int i = 0; i < 2'000; ++i) {
        const jetway::Value message(Array{"doors/" + std::to_string(i), 0, jetway::Bytes{1}});
        topics.received(jetway::detail::pack(
            jetway::Value(Array{"messages", id, "hall", jetway::Value(), 0, Array(1, message)})));
        REQUIRE(topics.next(id));
    }
    topics.closed({});
    topics.opened(max_frame, {});
    jetway::Bytes output;
    topics.write_to(output);
    REQUIRE(!output.empty());
    CHECK(jetway::detail::frame_size(output.data()) < max_frame);
}
