// Share: the unsettled messages of one flow that one handler of one program has got.
//
// The program begins them in their order. So two numbers and a short list say which are finished.
#pragma once

#include <map>
#include <vector>

#include "envelope/flow.h"

namespace jetway::router {

struct Share {
    // Messages that the program got one after the other.
    struct Run {
        std::uint32_t count = 1;
        std::uint64_t order = 0;    // among all runs of this router
        bool wants_answer = false;  // then the end of its handler doesn't settle it
    };
    struct Range {
        std::uint64_t first = 0;
        std::uint64_t count = 0;
        bool wants_answer = false;
    };

    std::uint64_t client = 0;  // its number, which outlasts a connection
    std::uint32_t part = 0;    // see envelope::FlowPart
    std::map<envelope::FlowNumber, Run> open{};
    envelope::FlowNumber begun = 0;

    // These are for LagWatch, and aren't handed over.
    std::uint64_t reviewed_end = 0;
    bool has_finished = false;  // a message, since the last review
    bool is_recalled = false;   // and the program has not reported since

    // From the first open message that has not begun to the last one. Other shares can have some of those.
    Range unbegun() const;

    // Each removes some open messages, and returns them.
    std::vector<Range> take(std::uint64_t first, std::uint64_t end);
    std::vector<Range> take_finished(const envelope::Progress::Flow& report);

private:
    void cut(std::uint64_t first, std::uint64_t end, bool spares_hairpins,
             std::vector<Range>& taken);
};

}  // namespace jetway::router
