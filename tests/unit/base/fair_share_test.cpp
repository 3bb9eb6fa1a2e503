#include "base/fair_share.h"

#include <doctest/doctest.h>

TEST_SUITE("base.fair_share") {
    TEST_CASE("each owner can take half of what is free, and gets room back") {
        jetway::base::FairShare share;
        for (const char* owner : {"one", "two", "three"}) {
            while (share.room_of(owner, 64) > 0) {
                share.take(owner);
            }
        }
        CHECK(share.used_by("one") == 32);
        CHECK(share.used_by("two") == 16);
        CHECK(share.used_by("three") == 8);
        CHECK(share.room_of("four", 64) == 4);
        CHECK(share.room_of("four", 10) == 0);  // the limit was lowered
        share.give_back("one", 32);
        CHECK(share.used() == 24);
        CHECK(share.room_of("two", 64) == 12);
    }
}
