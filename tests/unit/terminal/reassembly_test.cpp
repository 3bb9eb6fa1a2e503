#include "terminal/reassembly.h"

#include <doctest/doctest.h>

namespace jetway::terminal {

namespace {

struct Lanes {
    static constexpr std::uint32_t max_frame = 1'000;

    static base::Bytes frame_of(const std::string& body,
                                envelope::Kind kind = envelope::Kind::envelope) {
        base::Bytes bytes;
        envelope::append_frame(bytes, {.kind = kind, .hops = 3, .pin = "m"}, base::as_bytes(body));
        return bytes;
    }
    // The body that the piece completes, or the code of its error.
    std::string add(std::uint8_t lane, base::ByteView bytes, std::uint8_t flags = 0) {
        const auto whole = reassembly.add(
            {.kind = envelope::Kind::piece, .flags = flags, .hops = lane, .pin = {}, .body = bytes},
            max_frame);
        return !whole   ? whole.error().code
               : *whole ? std::string(base::as_text((*whole)->frame.body))
                        : "";
    }

    Reassembly reassembly;
};

}  // namespace

TEST_SUITE("terminal.reassembly") {
    TEST_CASE("frames on two lanes may be cut anywhere") {
        const base::Bytes one = Lanes::frame_of("first");
        const base::Bytes other = Lanes::frame_of("other");
        for (std::size_t cut = 1; cut < one.size(); ++cut) {
            Lanes lanes;
            CHECK(lanes.add(1, base::ByteView(one).first(cut)).empty());
            CHECK(lanes.add(2, base::ByteView(other).first(cut)).empty());
            CHECK(lanes.reassembly.bytes() == 2 * cut);
            CHECK(lanes.add(2, base::ByteView(other).subspan(cut)) == "other");
            CHECK(lanes.add(1, base::ByteView(one).subspan(cut)) == "first");
            CHECK(lanes.reassembly.bytes() == 0);
        }
    }

    TEST_CASE("a cancelled lane begins anew") {
        Lanes lanes;
        const base::Bytes frame = Lanes::frame_of("whole");
        lanes.add(1, base::ByteView(frame).first(10));
        CHECK(lanes.add(1, cancel_body, envelope::piece_cancel).empty());
        CHECK(lanes.reassembly.bytes() == 0);
        CHECK(lanes.add(1, frame) == "whole");
    }

    TEST_CASE("a lane takes one ENVELOPE and nothing else") {
        Lanes lanes;
        CHECK(lanes.add(1, Lanes::frame_of("x", envelope::Kind::piece)) == "bad-frame");
        base::Bytes longer = Lanes::frame_of("x");
        longer.push_back(0);
        CHECK(lanes.add(1, longer) == "bad-frame");
        CHECK(lanes.add(1, base::Bytes(8, 0)) == "bad-frame");
    }

    TEST_CASE("one frame is bounded, and so are all unfinished ones") {
        Lanes lanes;
        const base::Bytes too_long = Lanes::frame_of(std::string(Lanes::max_frame, 'x'));
        CHECK(lanes.add(1, base::ByteView(too_long).first(10)) == "too-large");
        const base::Bytes frame = Lanes::frame_of(std::string(900, 'x'));
        CHECK(lanes.add(1, base::ByteView(frame).first(800)).empty());
        CHECK(lanes.add(2, base::ByteView(frame).first(800)).empty());
        CHECK(lanes.add(3, base::ByteView(frame).first(800)) == "too-large");
        CHECK(lanes.reassembly.bytes() == 1'600);
    }
}

}  // namespace jetway::terminal
