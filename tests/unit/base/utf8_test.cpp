#include "base/utf8.h"

#include <doctest/doctest.h>

#include <string>

#include "base/in_quotes.h"

namespace jetway::base {

TEST_SUITE("base.utf8") {
    TEST_CASE("a prefix has all characters that fit, and no part of another") {
        const std::string_view text = "aß文🙂";
        const std::size_t sizes[] = {0, 1, 1, 3, 3, 3, 6, 6, 6, 6, 10, 10};
        for (std::size_t limit = 0; limit < std::size(sizes); ++limit) {
            CHECK(utf8_prefix(text, limit) == text.substr(0, sizes[limit]));
        }
        CHECK(utf8_prefix("\x80\x80\x80\x80\x80", 4).size() == 4);
    }

    TEST_CASE("a long text in an error message stays UTF-8") {
        std::string text;
        for (int i = 0; i < 100; ++i) {
            text += "文";
        }
        CHECK(is_utf8(in_quotes(text)));
    }
}

}  // namespace jetway::base
