#include "base/plain_text.h"

#include <doctest/doctest.h>

namespace jetway::base {

TEST_SUITE("base.plain_text") {
    TEST_CASE("every way to save a text gives the same one") {
        using std::string_view_literals::operator""sv;
        for (const std::string_view saved :
             {"a\n b\n"sv, "a\n b"sv, "\uFEFFa\r\n b\r\n"sv, "a\r b\r"sv,
              "\n\na \t\n b\u00A0\n\n"sv, "a\n\uFEFF b\u200B"sv, "\xFF\xFE\x61\0\n\0 \0b\0"sv,
              "\xFE\xFF\0a\0\n\0 \0b"sv}) {
            CHECK(plain_text(saved) == "a\n b\n");
            CHECK(trimmed_text(saved) == "a\nb");
        }
    }

    TEST_CASE("what is inside the text stays") {
        CHECK(trimmed_text("p\u00E4ss  word\n\nnext") == "p\u00E4ss  word\n\nnext");
        CHECK(trimmed_text("\xFFxy") == "\xFFxy");
        CHECK(plain_text(" \r\n").empty());
    }
}

}  // namespace jetway::base
