#include "sim/workloads/stream_programs.h"

#include <algorithm>

namespace jetway::sim {

namespace {

// All bytes of a secret program have these bits.
constexpr std::uint8_t secret_bits = 0xf0;

std::uint8_t byte_at(std::uint64_t sequence, std::uint64_t place, bool is_secret) {
    return static_cast<std::uint8_t>((place * 0x9e3779b97f4a7c15U + sequence) >> 56U |
                                     (is_secret ? secret_bits : 0U));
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

// Says how a program's connection has failed, if the two programs aren't the cause.
std::optional<base::Error> break_of(const StreamProgram& one, const StreamProgram* other) {
    if (one.has_reset() || one.why_broken().code.empty()) {
        return std::nullopt;
    }
    if (other == nullptr || !other->has_reset()) {
        return one.why_broken();
    }
    return one.received() < other->sent_before_reset()
               ? std::optional(base::Error{one.why_broken().code, "bytes before a reset were lost"})
               : std::nullopt;
}

}  // namespace

bool StreamProgram::looks_secret(base::ByteView bytes) {
    constexpr std::size_t enough = 16;
    return bytes.size() >= enough && std::ranges::all_of(bytes.last(enough), [](std::uint8_t byte) {
               return (byte & secret_bits) == secret_bits;
           });
}

void StreamProgram::send(std::uint64_t count) {
    auto bytes = std::make_shared<base::Bytes>(std::min(size_ - sent_, count));
    for (std::uint8_t& byte : *bytes) {
        byte = byte_at(sends_, sent_++, is_secret_);
    }
    socket_->send(*bytes, random_.below(2) == 0 ? &bytes : nullptr);
}

void StreamProgram::act() {
    if (over_) {
        return;
    }
    if (unread_ > 0 && random_.below(2) == 0) {
        const std::size_t taken = random_.below(unread_ + 1);
        unread_ -= taken;
        socket_->passed_on(taken);
    }
    if (is_quiet || has_reset_) {
        return;
    }
    if (sent_ < size_ && socket_->room() > 0) {
        send(1 + random_.below(200'000));
    } else if (sent_ == size_ && !has_ended_ && random_.below(4) == 0) {
        has_ended_ = true;
        socket_->end();
    }
}

void StreamProgram::reset_after_sending() {
    if (!has_ended_) {
        send(random_.below(3'000));
    }
    has_reset_ = true;
    sent_before_reset_ = sent_;
    unread_ = 0;
    socket_->reset({"ECONNRESET", "the program has reset its connection"}, true);
}

void StreamProgram::reset() {
    over_ = has_reset_ = true;
    socket_->reset({"ECONNRESET", "the program has reset its connection"}, false);
}

void StreamProgram::on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>*) {
    wrong_ = wrong_ || heard_end_ || over_;
    for (const std::uint8_t byte : bytes) {
        wrong_ = wrong_ || byte != byte_at(hears_, received_++, is_secret_);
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
    why_broken_ = why;
    wrong_ = wrong_ || over_;
    over_ = true;
}

std::unique_ptr<StreamProgram> StreamPrograms::start(Place at, std::uint64_t sends,
                                                     std::uint64_t hears, bool is_secret) {
    // Most programs say little, and some send a file.
    const std::uint64_t size = random_.below(random_.below(8) == 0 ? most_ : 3'000);
    auto program = std::make_unique<StreamProgram>(sends, hears, size, is_secret, random_);
    program->is_quiet = some_quiet_ && std::min(sends, hears) % 4 == 0;  // both of a pair
    running_[at].push_back(program.get());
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

bool StreamPrograms::are_quiet(Place at) const {
    const auto found = running_.find(at);
    return found != running_.end() &&
           std::all_of(found->second.begin(), found->second.end(),
                       [](const StreamProgram* program) { return program->is_quiet; });
}

StreamProgram& StreamPrograms::open(Place at, bool is_secret, bool is_allowed) {
    const std::uint64_t number = pairs_.size();
    pairs_.push_back({.from = start(at, 2 * number, 2 * number + 1, is_secret),
                      .to = {},
                      .must_survive = expects_no_breaks_ && is_allowed});
    return *pairs_.back().from;
}

void StreamPrograms::on_open(Place at, std::uint64_t number,
                             std::unique_ptr<StreamProgram::Socket> socket) {
    Pair& pair = pairs_.at(number);
    StreamProgram& program =
        *pair.to.emplace_back(start(at, 2 * number + 1, 2 * number, pair.from->is_secret()));
    program.join(std::move(socket));
    if (resets_ && random_.below(20) == 0) {
        program.reset();
    } else {
        program.accept();
    }
}

bool StreamPrograms::act(Place at) {
    const auto found = running_.find(at);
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

void StreamPrograms::kill(Place at) {
    if (const auto killed = running_.extract(at)) {
        for (StreamProgram* program : killed.mapped()) {
            program->kill();
        }
    }
}

bool StreamPrograms::is_over(std::size_t pair) const {
    return pairs_[pair].from->over() &&
           std::ranges::all_of(pairs_[pair].to, [](const auto& one) { return one->over(); });
}

std::string StreamPrograms::wrong_with_bytes(std::size_t pair) const {
    return wrong_with(*pairs_[pair].from, pairs_[pair].to);
}

std::optional<base::Error> StreamPrograms::unexplained_break(std::size_t number) const {
    const Pair& pair = pairs_[number];
    if (!pair.must_survive) {
        return std::nullopt;
    }
    const StreamProgram* to = pair.to.empty() ? nullptr : pair.to.front().get();
    const std::optional<base::Error> first = break_of(*pair.from, to);
    return first || to == nullptr ? first : break_of(*to, pair.from.get());
}

std::string StreamPrograms::wrong() const {
    for (std::size_t i = 0; i < pairs_.size(); ++i) {
        std::string wrong = wrong_with_bytes(i);
        if (const std::optional<base::Error> why = unexplained_break(i); why && wrong.empty()) {
            wrong = "it broke, and no fault explains it: " + why->detail;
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
