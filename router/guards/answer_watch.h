// AnswerWatch: finds two services that answer each other's answers, so that an envelope goes to and
// fro for ever. Jetway's own clients never answer an answer, but others may.
//
//     every 4,096th envelope of a service ──► note it ──► does the same data come back to this
//                                                         service, from where the envelope went?
//
// A request and its answer look the same, except that only one of them has `inReplyTo`. So a pair
// counts only if both have one, or neither. Slow pairs don't count.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/report.h"
#include "base/time.h"
#include "envelope/envelope.h"
#include "terminal/terminal.h"

namespace jetway::router {

class AnswerWatch {
public:
    static constexpr std::uint64_t every = 4'096;                    // envelopes of one service
    static constexpr base::Duration slow = std::chrono::seconds(4);  // for that many envelopes
    static constexpr base::Duration patience = std::chrono::milliseconds(200);
    static constexpr base::Duration between_reports = std::chrono::seconds(10);

    // Notes an envelope from a service at `terminal`. `took` is the time of its last 4,096 ones.
    void begin(terminal::TerminalId terminal, const envelope::EnvelopeView& view,
               base::Duration took, base::Instant now);
    // True if on_delivered() wants the envelopes that are delivered to this service.
    bool watches(terminal::TerminalId terminal) const { return terminal == terminal_; }
    // A quick test before on_delivered(), which ignores all other envelopes.
    bool is_way_back(std::string_view source, std::string_view destination) const {
        return base::is_same_text(source, destination_) && base::is_same_text(destination, source_);
    }
    void on_delivered(const envelope::EnvelopeView& view, base::Instant now);

    std::uint64_t found() const { return found_; }
    bool has_reports() const { return !reports_.empty(); }
    std::vector<base::Report> take_reports() { return std::exchange(reports_, {}); }

private:
    terminal::TerminalId terminal_ = 0;  // 0: watches nobody
    std::string source_;
    std::string destination_;
    std::size_t size_ = 0;  // of the data
    std::size_t hash_ = 0;
    bool is_answer_ = false;
    std::uint64_t per_second_ = 0;
    base::Instant until_{};
    base::Instant reported_at_{};
    std::uint64_t found_ = 0;
    std::vector<base::Report> reports_;
};

}  // namespace jetway::router
