#include <doctest/doctest.h>

#include <sstream>
#include <jetway/detail/endpoint.h>
#include <jetway/detail/frame.h>

#include <random>

#include "code_of.h"

using jetway::Bytes;
using jetway::JetwayError;
using jetway::Value;
using namespace jetway::detail;

namespace {

const Value order = Value::Map{
    {"item", "tea"}, {"count", 3}, {"price", 1.5}, {"tags", Value::Array{"hot", nullptr}}};

}  // namespace

TEST_CASE("a value is read as what the program needs") {
    CHECK(order["item"].as<std::string>() == "tea");
    CHECK(order["count"].as<int>() == 3);
    CHECK(order["count"].as<double>() == 3.0);
    CHECK(order["tags"][0].as<std::string>() == "hot");
    CHECK(Value(std::vector<int>{1, 2}).as<std::vector<double>>() == std::vector<double>{1, 2});
    CHECK(Value(std::map<std::string, int>{{"a", 1}}).as<std::map<std::string, int>>().at("a") ==
          1);
    CHECK(Value(3.0).as<int>() == 3);
}

TEST_CASE("what is missing is nil, and what has another type is bad-data") {
    CHECK(order["colour"].is_nil());
    CHECK(order["tags"][7].is_nil());
    CHECK(order["item"]["inner"][1].is_nil());
    CHECK(code_of([] { order["item"].as<int>(); }) == "bad-data");
    CHECK(code_of([] { order["colour"].as<std::string>(); }) == "bad-data");
    CHECK(code_of([] { order["price"].as<int>(); }) == "bad-data");
    CHECK(code_of([] { order.array(); }) == "bad-data");
}

TEST_CASE("a number that doesn't fit is bad-data") {
    CHECK(Value(255).as<std::uint8_t>() == 255);
    CHECK(code_of([] { Value(256).as<std::uint8_t>(); }) == "bad-data");
    CHECK(code_of([] { Value(-1).as<unsigned>(); }) == "bad-data");
    CHECK(code_of([] { Value(1e300).as<int>(); }) == "bad-data");
    CHECK(Value(UINT64_MAX).as<std::uint64_t>() == UINT64_MAX);
    CHECK(code_of([] { Value(UINT64_MAX).as<std::int64_t>(); }) == "bad-data");
    CHECK(Value(INT64_MIN).as<std::int64_t>() == INT64_MIN);
}

TEST_CASE("packed data comes back the same, and any missing byte is noticed") {
    const Value value = Value::Array{order,      -70000,        5'000'000'000,
                                     UINT64_MAX, Bytes(300, 7), std::string(70000, 'x')};
    const Bytes packed = pack(value);
    CHECK(Unpacker(packed).value() == value);
    for (std::size_t size = 0; size < 60; ++size) {
        CHECK(code_of([&] { Unpacker(packed.data(), size).value(); }) == "bad-data");
        CHECK(code_of([&] { Unpacker(packed.data(), size).skip(); }) == "bad-data");
    }
}

TEST_CASE("a float doesn't overflow, and the last of two equal keys counts") {
    CHECK(code_of([] { Value(1e300).as<float>(); }) == "bad-data");
    CHECK(std::isinf(Value(HUGE_VAL).as<float>()));
    CHECK(Value(Value::Map{{"a", 1}, {"a", 2}}).as<std::map<std::string, int>>().at("a") == 2);
}

TEST_CASE("a timestamp has the shortest of its three forms") {
    const auto check = [](Value::Timestamp time, const Bytes& packed) {
        CHECK(pack(time) == packed);
        const auto back = Unpacker(packed).value().as<Value::Timestamp>();
        CHECK(back.seconds == time.seconds);
        CHECK(back.nanoseconds == time.nanoseconds);
    };
    check({1, 0}, {0xd6, 0xff, 0, 0, 0, 1});
    check({1, 1}, {0xd7, 0xff, 0, 0, 0, 4, 0, 0, 0, 1});
    check({-1, 5}, {0xc7, 12, 0xff, 0, 0, 0, 5, 255, 255, 255, 255, 255, 255, 255, 255});
    CHECK(code_of([] { pack(Value::Timestamp{0, 1'000'000'000}); }) == "bad-data");
    CHECK(code_of([] {
              Value(Value::Extension{1, Bytes(4)}).as<Value::Timestamp>();
          }) == "bad-data");
}

TEST_CASE("an extension of any size comes back the same, and can be skipped") {
    for (const unsigned size : {0U, 1U, 2U, 3U, 4U, 8U, 16U, 32U, 256U, 70'000U}) {
        const Value value = Value::Extension{42, Bytes(size, 7)};
        const Bytes packed = pack(value);
        CHECK(Unpacker(packed).value() == value);
        Unpacker reader(packed);
        reader.skip();
        CHECK(reader.at_end());
    }
}

TEST_CASE("no bytes break the reader") {
    std::minstd_rand random(1);
    for (int round = 0; round < 20'000; ++round) {
        Bytes bytes(random() % 40);
        for (std::uint8_t& byte : bytes) {
            byte = static_cast<std::uint8_t>(random() >> 8U);
        }
        const std::string code = code_of([&] { Unpacker(bytes).value(); });
        const bool is_known = code.empty() || code == "bad-data";
        CHECK(is_known);
    }
}

TEST_CASE("a router's address is a path or tcp://host:port") {
    CHECK(parse_endpoint("unix:///run/a.sock").path == "/run/a.sock");
    CHECK(parse_endpoint("./a.sock").path == "./a.sock");
    CHECK(parse_endpoint("tcp://[::1]:9000").host == "::1");
    CHECK(parse_endpoint("tcp://localhost:9000").port == "9000");
    for (const char* wrong :
         {"", "localhost:9000", "tcp://localhost", "ws://localhost:1/", "unix://"}) {
        CHECK_MESSAGE(code_of([&] { parse_endpoint(wrong); }) == "usage", wrong);
    }
    CHECK(code_of([] { parse_endpoint("/" + std::string(200, 'x')); }) == "usage");
}

TEST_CASE("pairs in braces are a map, other braces mean what they did, and a value can be printed") {
    const auto text = [](const jetway::Value& value) {
        std::ostringstream out;
        out << value;
        return out.str();
    };
    CHECK(text({{"c", 21.5}}) == R"({"c": 21.5})");
    CHECK(text({{"a", std::string("\"")}, {"b", jetway::Value::Array{true, nullptr}}}) ==
          R"({"a": "\"", "b": [true, null]})");
    CHECK(text({{"c", jetway::Value(1)}}) == R"(["c", 1])");
    char buffer[] = "x";
    CHECK(text({{"c", buffer}}) == R"(["c", "x"])");
    CHECK(text({{"c", nullptr}}).front() == '[');
    CHECK(text({5}) == "5");
    CHECK(text("plain") == "plain");
}
