#include "envelope/request_key.h"

#include <doctest/doctest.h>

#include <vector>

namespace jetway::envelope {

TEST_SUITE("envelope.request_key") {
    TEST_CASE("all encodings of an id have one key, and other ids and addresses have others") {
        const std::vector<std::vector<base::Bytes>> ids = {
            {{7},
             {0xcc, 7},
             {0xcd, 0, 7},
             {0xce, 0, 0, 0, 7},
             {0xcf, 0, 0, 0, 0, 0, 0, 0, 7},
             {0xd0, 7},
             {0xd1, 0, 7},
             {0xd2, 0, 0, 0, 7},
             {0xd3, 0, 0, 0, 0, 0, 0, 0, 7}},
            {{0xcd, 1, 7}, {0xd2, 0, 0, 1, 7}},
            {{0xa1, '7'}, {0xd9, 1, '7'}, {0xda, 0, 1, '7'}, {0xdb, 0, 0, 0, 1, '7'}},
            {{0xc4, 1, '7'}, {0xc5, 0, 1, '7'}, {0xc6, 0, 0, 0, 1, '7'}},
            {{0xc4, 2, 0, '7'}},
        };
        for (const auto& encodings : ids) {
            const RequestKey key("client-1@a", encodings.front());
            CHECK(key != RequestKey("client-2@a", encodings.front()));
            for (const auto& others : ids) {
                for (const base::Bytes& id : others) {
                    const RequestKey other("client-1@a", id);
                    CHECK((key == other) == (&encodings == &others));
                    CHECK((key.hash() == other.hash()) == (&encodings == &others));
                }
            }
        }
    }

    TEST_CASE("without its type, a number is the same as its digits") {
        const auto untyped = [](const base::Bytes& id) {
            return RequestKey("client-1@a", id).without_type().hash();
        };
        CHECK(untyped({7}) == untyped({0xa1, '7'}));
        CHECK(untyped({7}) == untyped({0xc4, 1, '7'}));
        CHECK(untyped({0xa1, 'x'}) == untyped({0xc4, 1, 'x'}));
        CHECK(untyped({7}) != untyped({0xa2, '7', 'x'}));
    }
}

}  // namespace jetway::envelope
