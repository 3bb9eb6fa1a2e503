// SplitCalls: the calls whose fate depends on parts that this router has made of them. Those are the
// copies of an event, or the HTTP request and then the answer of an `http://` service.
//
// Promises: a call is settled once, with its first failure or with its last part.
#pragma once

#include <map>

#include "router/transit/report_to.h"

namespace jetway::router {

struct SplitCalls {
    struct Call {
        ReportTo report_to{};
        std::uint64_t open = 0;
    };

    // Returns the report for each of so many parts, which take the place of `whole`.
    ReportTo split(const ReportTo& whole, std::size_t parts) {
        if (whole.kind == ReportTo::Kind::part) {
            if (const auto found = calls.find(whole.party); found != calls.end()) {
                found->second.open += parts - 1;
            }
        } else if (whole.is_set()) {
            calls[++last] = {whole, parts};
            return {last, 0, ReportTo::Kind::part};
        }
        return whole;
    }
    // Who would hear of a failure. That is nobody if another part has failed already.
    ReportTo listener_of(const ReportTo& to) const {
        const auto found = to.is_of_split_call() ? calls.find(to.party) : calls.end();
        return found != calls.end()    ? found->second.report_to
               : to.is_of_split_call() ? ReportTo{}
                                       : to;
    }
    // Returns who must hear of the whole call now.
    ReportTo end_part(const ReportTo& part, bool has_failed) {
        const auto found = calls.find(part.party);
        return found != calls.end() && (--found->second.open == 0 || has_failed)
                   ? calls.extract(found).mapped().report_to
                   : ReportTo{};
    }

    std::map<std::uint64_t, Call> calls{};
    std::uint64_t last = 0;
};

}  // namespace jetway::router
