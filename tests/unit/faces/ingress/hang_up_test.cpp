#include "faces/ingress/hang_up.h"

#include <doctest/doctest.h>

namespace jetway::ingress {

TEST_SUITE("ingress.hang_up") {
    TEST_CASE("a late FIN is probed at once, and an early one after the default timeout") {
        using enum HangUpDetector::Client;
        using enum HangUpDetector::Action;
        const auto at = [](int seconds) { return base::Instant(std::chrono::seconds(seconds)); };
        for (const bool can_probe : {true, false}) {
            HangUpDetector early(can_probe);
            CHECK(early.on_check(sent_fin, at(0)) == wait);
            CHECK(early.on_check(sent_fin, at(5)) == wait);
            CHECK(early.on_check(sent_fin, at(6)) == (can_probe ? probe : wait));
            CHECK(early.on_check(sent_fin, at(7)) == wait);
            CHECK(early.on_check(gone, at(8)) == cancel);
            HangUpDetector late(can_probe);
            CHECK(late.on_check(present, at(0)) == wait);
            CHECK(late.on_check(sent_fin, at(1)) == (can_probe ? probe : cancel));
        }
    }
}

}  // namespace jetway::ingress
