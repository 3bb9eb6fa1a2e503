#include "base/text_decoder.h"

#include <doctest/doctest.h>

namespace jetway::base {

TEST_SUITE("base.text_decoder") {
    using std::string_view_literals::operator""sv;

    TEST_CASE("a text is the same in each encoding, however it is cut") {
        for (const std::string_view saved :
             {"\uFEFF\u00E9\U0001F600\n"sv, "\xFF\xFE\xE9\0\x3D\xD8\0\xDE\n\0"sv,
              "\xFE\xFF\0\xE9\xD8\x3D\xDE\0\0\n"sv}) {
            CHECK(*decode_text(saved) == "\u00E9\U0001F600\n");
            for (std::size_t cut = 1; cut < saved.size(); ++cut) {
                TextDecoder decoder;
                std::string text = *decoder.feed(saved.substr(0, cut));
                text += *decoder.feed(saved.substr(cut));
                text += *decoder.feed({});
                CHECK(text == "\uFEFF\u00E9\U0001F600\n");
            }
        }
    }

    TEST_CASE("other bytes pass unchanged") {
        for (const std::string_view bytes :
             {""sv, "\xFF"sv, "a\0\n\0"sv, "\0a\0\n"sv, "a\0b\xE9"sv, "a\0b\0"sv, "a\0b\nc\0"sv}) {
            CHECK(*decode_text(bytes) == bytes);
        }
    }

    TEST_CASE("damaged UTF-16 and UTF-32 are refused with the cause") {
        CHECK(decode_text("\xFF\xFEx\0y"sv).error().detail.find("half") != std::string::npos);
        CHECK(decode_text("\xFF\xFE\0\xDEx\0"sv).error().detail.find("half") != std::string::npos);
        CHECK(decode_text("\xFF\xFE\0\0x\0\0\0"sv).error().detail.find("UTF-32") !=
              std::string::npos);
    }
}

}  // namespace jetway::base
