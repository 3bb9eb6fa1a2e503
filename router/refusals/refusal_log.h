// RefusalLog: what this router refused lately. All refusals with the same code, service and
// terminal share a row, which counts them and has the details of the last one. The request
// `refusals` shows the rows, and take_reports() turns new refusals into events.
//
// It keeps 256 rows. When it is full, a new row replaces the one whose last refusal is the oldest.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "base/cause.h"
#include "base/report.h"
#include "base/time.h"
#include "envelope/envelope.h"
#include "router/connections/counters.h"

namespace jetway::router {

class RefusalLog {
public:
    static constexpr std::size_t most = 256;
    static constexpr base::Duration between_reports = std::chrono::seconds(1);
    static constexpr std::size_t most_reports =
        8;  // at a time; the others are reported as a number

    struct Row {
        Refusal code{};
        // Details of the last refusal.
        std::string destination;
        std::string source;    // empty if it could not be read
        std::string terminal;  // where it came in; empty if it was made here
        std::string why;
        base::Cause cause;
        std::uint64_t count = 0;
        base::Instant first{};
        base::Instant last{};
    };

    // Cuts `destination` and `source` to the greatest length of an address.
    void note(Refusal code, std::string_view destination, std::string_view source,
              std::string_view terminal, const base::Reason& why, base::Instant now,
              std::uint64_t count = 1);
    // The same for an error that nobody is left to receive.
    void note(const envelope::ErrorFields& error, std::string_view source,
              std::string_view terminal, base::Instant now);

    // All rows, the latest first.
    std::vector<const Row*> rows() const;

    // When take_reports() has something to report; `never` if nothing was refused since.
    base::Instant next_report() const { return report_at_; }
    // A report `refused` for each row that has grown, the one that grew most first.
    std::vector<base::Report> take_reports(base::Instant now);

private:
    using Key = std::tuple<Refusal, std::string, std::string>;  // code, service, terminal
    struct Kept {
        Row row;
        std::uint64_t reported = 0;
    };
    std::map<Key, Kept> rows_;
    base::Instant reported_at_{};
    bool ever_reported_ = false;
    base::Instant report_at_ = base::never;
};

}  // namespace jetway::router
