#include "sim/stream_programs.h"

#include <algorithm>

namespace jetway::sim {

namespace {

std::uint8_t byte_at(std::uint64_t sequence, std::uint64_t place) {
    return static_cast<std::uint8_t>((place * 0x9e3779b97f4a7c15U + sequence) >> 56U);
}

// Says which rule the programs of one connection have broken. Empty if none.
std::string wrong_with(const StreamProgram& from,
                       const std::vector<std::unique_ptr<StreamProgram>>& to) {
    const auto any = [&](auto&& holds) {
        return std::any_of(to.begin(), to.end(), [&](const auto& one) { return holds(*one); });
    };
    if (from.wrong() || any([](const StreamProgram& one) { return one.wrong(); })) {
        return "a byte or a call was not the next one";
    }
    if (std::count_if(to.begin(), to.end(), [](const auto& one) { return one->received() > 0; }) >
        1) {
        return "bytes came to two programs";
    }
    const auto has_all = [&](const StreamProgram& one) { return one.received() == from.size(); };
    if (any([&](const StreamProgram& one) {
            return one.heard_end() && !(from.has_ended() && has_all(one));
        }) ||
        (from.heard_end() && !any([&](const StreamProgram& one) {
             return one.has_ended() && from.received() == one.size();
         }))) {
        return "a clean end came before all bytes";
    }
    if (from.finished() &&
        !any([&](const StreamProgram& one) { return one.heard_end() && has_all(one); })) {
        return "a connection finished before everything had arrived";
    }
    return {};
}

// Says how a connection has failed, if its own programs aren't the cause.
std::string unexplained_break(const StreamProgram& from,
                              const std::vector<std::unique_ptr<StreamProgram>>& to) {
    const auto check = [](const StreamProgram& one, const StreamProgram* other) -> std::string {
        if (one.has_reset() || one.why_broken().empty()) {
            return {};
        }
        if (other == nullptr || !other->has_reset()) {
            return "it broke, and no fault explains it: " + one.why_broken() +
                   (other != nullptr ? "; the other end: " + other->why_broken() : "");
        }
        return one.received() < other->sent_before_reset() ? "bytes before a reset were lost" : "";
    };
    if (to.empty()) {
        return check(from, nullptr);
    }
    const std::string wrong = check(from, to.front().get());
    return wrong.empty() ? check(*to.front(), &from) : wrong;
}

}  // namespace

void StreamProgram::send(std::uint64_t count) {
    auto bytes = std::make_shared<base::Bytes>(std::min(size_ - sent_, count));
    for (std::uint8_t& byte : *bytes) {
        byte = byte_at(sends_, sent_++);
    }
    at_->send(stream_, *bytes, random_.below(2) == 0 ? &bytes : nullptr);
}

void StreamProgram::act() {
    if (over_) {
        return;
    }
    if (unread_ > 0 && random_.below(2) == 0) {
        const std::size_t taken = random_.below(unread_ + 1);
        unread_ -= taken;
        at_->passed_on(stream_, taken);
    }
    if (is_quiet || has_reset_) {
        return;
    }
    if (sent_ < size_ && at_->room(stream_) > 0) {
        send(1 + random_.below(200'000));
    } else if (sent_ == size_ && !has_ended_ && random_.below(4) == 0) {
        has_ended_ = true;
        at_->end(stream_);
    }
}

void StreamProgram::reset_after_sending() {
    if (!has_ended_) {
        send(random_.below(3'000));
    }
    has_reset_ = true;
    sent_before_reset_ = sent_;
    unread_ = 0;
    at_->reset_after_sent(stream_, {"ECONNRESET", "the program has reset its connection"});
}

void StreamProgram::reset() {
    over_ = has_reset_ = true;
    at_->reset(stream_, {"ECONNRESET", "the program has reset its connection"});
}

void StreamProgram::on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>*) {
    wrong_ = wrong_ || heard_end_ || over_;
    for (const std::uint8_t byte : bytes) {
        wrong_ = wrong_ || byte != byte_at(hears_, received_++);
    }
    unread_ += bytes.size();
}

void StreamProgram::on_end() {
    wrong_ = wrong_ || heard_end_ || over_;
    heard_end_ = true;
}

void StreamProgram::on_finished() {
    wrong_ = wrong_ || over_ || !heard_end_ || !has_ended_;
    over_ = finished_ = true;
}

void StreamProgram::on_broken(const base::Error& why) {
    why_broken_ = why.detail;
    wrong_ = wrong_ || over_;
    over_ = true;
}

std::unique_ptr<StreamProgram> StreamPrograms::start(streams::Streams& at, std::uint64_t sends,
                                                     std::uint64_t hears) {
    // Most programs say little, and some send a file.
    const std::uint64_t size = random_.below(random_.below(8) == 0 ? most_ : 3'000);
    auto program = std::make_unique<StreamProgram>(at, sends, hears, size, random_);
    program->is_quiet = some_quiet_ && std::min(sends, hears) % 4 == 0;  // both of a pair
    running_[&at].push_back(program.get());
    return program;
}

void StreamPrograms::keep_some_quiet(bool quiet) {
    some_quiet_ = quiet;
    for (const auto& [at, programs] : running_) {
        for (StreamProgram* program : programs) {
            program->is_quiet = program->is_quiet && quiet;
        }
    }
}

bool StreamPrograms::are_quiet(const streams::Streams& at) const {
    const auto found = running_.find(&at);
    return found != running_.end() &&
           std::all_of(found->second.begin(), found->second.end(),
                       [](const StreamProgram* program) { return program->is_quiet; });
}

void StreamPrograms::open(streams::Streams& at, std::string_view machine, base::Instant now) {
    const std::uint64_t number = pairs_.size();
    base::Bytes request(sizeof(number));
    base::write_be(request.data(), number);
    StreamProgram& program =
        *pairs_.emplace_back(Pair{.from = start(at, 2 * number, 2 * number + 1), .to = {}}).from;
    pairs_.back().must_survive = expects_no_breaks_;
    const base::Result<streams::StreamId> stream = at.open(machine, request, program, now);
    if (stream) {
        program.join(*stream);
    } else {
        program.kill();
    }
}

void StreamPrograms::on_open(streams::Streams& at, streams::StreamId stream,
                             base::ByteView request) {
    const auto number = base::read_be<std::uint64_t>(request.data());
    StreamProgram& program =
        *pairs_.at(number).to.emplace_back(start(at, 2 * number + 1, 2 * number));
    program.join(stream);
    if (resets_ && random_.below(20) == 0) {
        program.reset();
    } else {
        at.accept(stream, program);
    }
}

bool StreamPrograms::act(const streams::Streams& at) {
    const auto found = running_.find(&at);
    if (found == running_.end()) {
        return false;
    }
    std::erase_if(found->second, [](const StreamProgram* program) { return program->over(); });
    for (StreamProgram* program : found->second) {
        const bool may_reset = resets_ && !program->is_quiet && !program->has_reset();
        if (may_reset && random_.below(some_quiet_ ? 8 : 2'000) == 0) {
            random_.below(2) == 0 ? program->reset() : program->reset_after_sending();
        } else {
            program->act();
        }
    }
    if (found->second.empty()) {
        running_.erase(found);
        return false;
    }
    return true;
}

void StreamPrograms::kill(const streams::Streams& at) {
    if (const auto killed = running_.extract(&at)) {
        for (StreamProgram* program : killed.mapped()) {
            program->kill();
        }
    }
}

std::string StreamPrograms::wrong() const {
    for (std::size_t i = 0; i < pairs_.size(); ++i) {
        std::string wrong = wrong_with(*pairs_[i].from, pairs_[i].to);
        if (wrong.empty() && pairs_[i].must_survive) {
            wrong = unexplained_break(*pairs_[i].from, pairs_[i].to);
        }
        if (!wrong.empty()) {
            return "byte stream " + std::to_string(i) + ": " + wrong;
        }
    }
    return {};
}

template <typename Count>
std::size_t StreamPrograms::count(Count&& counts) const {
    std::size_t sum = 0;
    for (const Pair& pair : pairs_) {
        sum += counts(*pair.from) ? 1U : 0U;
        for (const auto& program : pair.to) {
            sum += counts(*program) ? 1U : 0U;
        }
    }
    return sum;
}

std::size_t StreamPrograms::finished() const {
    return count([](const StreamProgram& program) { return program.finished(); });
}

std::size_t StreamPrograms::broken() const {
    return count(
        [](const StreamProgram& program) { return !program.finished() && program.received() > 0; });
}

}  // namespace jetway::sim
