#include "router/streams/message.h"

#include <doctest/doctest.h>

namespace jetway::streams::testing {

namespace {

base::Bytes written(const Message& message) {
    base::Bytes body;
    append_head(body, message);
    base::append(body, message.bytes);
    return body;
}

}  // namespace

TEST_SUITE("streams.message") {
    TEST_CASE("a data message has these bytes") {
        const Message message{.to = 0x0102,
                              .from = 0x0304,
                              .machine = "ab",
                              .sequence = 5,
                              .received = 6,
                              .window = 7,
                              .flags = Message::end | Message::ask,
                              .bytes = base::as_bytes("hi")};
        CHECK(written(message) == base::Bytes{0, 0, 0, 0,   0,   0, 1, 2, 0, 0, 0, 0,   0,  0, 3,
                                              4, 0, 2, 'a', 'b', 0, 0, 0, 0, 0, 0, 0,   5,  0, 0,
                                              0, 0, 0, 0,   0,   6, 0, 0, 0, 7, 5, 'h', 'i'});
    }

    TEST_CASE("what is written is read") {
        for (const Message::Kind kind : {Message::Kind::data, Message::Kind::open,
                                         Message::Kind::reset, Message::Kind::wait}) {
            const bool data = kind == Message::Kind::data;
            const base::Bytes body = written({.to = ~std::uint64_t{1},
                                              .from = 3,
                                              .kind = kind,
                                              .machine = "machine-a",
                                              .sequence = 1U << 20U,
                                              .received = 9,
                                              .window = ~std::uint32_t{0},
                                              .flags = Message::gap,
                                              .bytes = base::as_bytes("rest")});
            const auto read = read_message(body, nullptr);
            REQUIRE(read);
            CHECK(read->to == ~std::uint64_t{1});
            CHECK(read->from == 3);
            CHECK(read->kind == kind);
            CHECK(read->machine == "machine-a");
            CHECK(read->sequence == (data ? 1U << 20U : 0));
            CHECK(read->received == (data ? 9 : 0));
            CHECK(read->window == (data ? ~std::uint32_t{0} : 0));
            CHECK(read->flags == (data ? Message::gap : 0));
            CHECK(base::as_text(read->bytes) == "rest");
        }
    }

    TEST_CASE("a body that is too short, an empty name and an unknown kind are refused") {
        const base::Bytes whole = written({.to = 1, .from = 2, .machine = "ab"});
        for (std::size_t size = 0; size <= whole.size(); ++size) {
            CHECK(read_message(base::ByteView(whole).first(size), nullptr).has_value() ==
                  (size == whole.size()));
        }
        CHECK_FALSE(read_message(written({.to = 1, .from = 2, .machine = ""}), nullptr));
        base::Bytes unknown = whole;
        unknown[16] = 4;
        CHECK_FALSE(read_message(unknown, nullptr));
    }
}

}  // namespace jetway::streams::testing
