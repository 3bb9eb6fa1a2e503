#include "sim/checks/durable_ledger.h"

#include "envelope/cursor.h"
#include "router/outbox/format.h"

namespace jetway::sim {

namespace {

using router::outbox::Letter;
using router::outbox::read_letter;

// Returns 0 if the row is no letter.
std::uint64_t number_in_letter(const Letter& letter) {
    envelope::EnvelopeView view;
    std::uint64_t number = 0;
    return envelope::read_envelope(letter.envelope, view) == nullptr &&
                   envelope::Cursor(view.data).read_unsigned(number)
               ? number
               : 0;
}

}  // namespace

std::uint64_t DurableLedger::add(int failures, bool expires) {
    all_.push_back({.failures = failures, .expires = expires});
    return all_.size();
}

void DurableLedger::on_sent(std::uint64_t number, const base::Error& error) {
    all_.at(number - 1).is_confirmed = error.code.empty();
}

void DurableLedger::on_not_run(std::uint64_t number) {
    all_.at(number - 1).is_denied = true;
}

void DurableLedger::on_begun(const Program::Job& job, base::Instant now) {
    Message& one = all_.at(job.number - 1);
    // Where another instance takes over, the first copy can come last.
    const bool lacks_mark =
        !job.is_duplicate && (std::exchange(one.has_plain_run, true) || keeps_order_);
    if (++one.runs == 1) {
        one.call_id = job.call_id;
        if (std::exchange(latest_, std::max(latest_, job.number)) > job.number && keeps_order_) {
            note(job.number, "comes late");
        }
    } else if (lacks_mark) {
        note(job.number, "runs again without its mark");
    } else if (job.call_id != one.call_id) {
        note(job.number, "has got another call id");
    } else if (one.begun_at <= repeats_until_) {
        ++one.excused_runs;
    } else if (one.runs > 1 + one.failed_runs + one.excused_runs) {
        note(job.number, "runs again without a cause");
    }
    one.begun_at = now;
}

bool DurableLedger::on_ended(std::uint64_t number) {
    Message& one = all_.at(number - 1);
    const bool fails = one.failed_runs < one.failures;
    one.failed_runs += fails ? 1 : 0;
    return fails;
}

void DurableLedger::allow_repetitions(base::Instant until, bool is_failure) {
    repeats_until_ = std::max(repeats_until_, until);
    crashes_ += is_failure ? 1 : 0;
}

void DurableLedger::damage(router::outbox::Row& row) {
    if (const std::uint64_t number = number_in_letter(read_letter(row)); number != 0) {
        all_.at(number - 1).is_damaged = true;
    }
    row.is_damaged = true;
}

// The dead letter of a damaged row has that row as its envelope.
void DurableLedger::check_dead_letter(router::outbox::Row row) {
    row.is_damaged = false;
    Letter letter = read_letter(std::move(row));
    const std::string code = letter.error != nullptr ? letter.error->code : "no error";
    if (code == "damaged") {
        letter = read_letter({.value = letter.envelope});
    }
    const std::uint64_t number = number_in_letter(letter);
    if (number == 0) {
        return note("a dead letter has lost its data");
    }
    Message& one = all_.at(number - 1);
    one.is_dead = true;
    if (!(code == "damaged"   ? one.is_damaged
          : code == "expired" ? one.expires
                              : one.failed_runs + crashes_ >= 5)) {
        note(number, "is a dead letter without a reason: " + code);
    }
    if (one.runs > 0 && code != "damaged" && !letter.is_marked) {
        note(number, "has run, but its dead letter denies that");
    }
}

void DurableLedger::check_end(const Disk& disk) {
    for (const auto& [key, row] : disk.rows) {
        if (key >= router::outbox::queues_end) {
            router::outbox::shelf_of(key) == router::outbox::Shelf::dead
                ? check_dead_letter(row)
                : note("the disk has a message that the outbox has forgotten");
        }
    }
    for (std::uint64_t number = 1; number <= all_.size(); ++number) {
        const Message& one = all_[number - 1];
        if (one.is_confirmed && !one.is_handled && !one.is_dead) {
            note(number, "is lost");
        } else if (one.is_denied && (one.runs > 0 || one.is_dead)) {
            note(number, "was stored, although its error denies that");
        }
    }
}

}  // namespace jetway::sim
