// Tells the router how far the handlers have got with its messages (docs/protocol.md, "Flows").
#pragma once

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "jetway/detail/call.h"

namespace jetway::detail {

enum class FateKind : std::uint8_t { handled, raised, failed, refused, released, doubted, queued };

struct Flow {
    static constexpr unsigned shared = 1;
    static constexpr unsigned hairpins = 2;
    static constexpr unsigned messages = 4;

    struct Fate {
        std::uint64_t first = 0;
        std::uint64_t count = 1;
        FateKind kind{};
        Value error;
    };

    std::string name;
    std::uint64_t received = 0;
    std::uint64_t begun = 0;
    std::uint64_t unfinished = 0;
    unsigned marks = 0;
    std::vector<std::uint64_t> running;
    std::vector<Fate> fates;
    std::size_t reported = 0;  // how many of the fates this connection has had
    Time used_at{};
    bool is_changed = false;
    std::uint64_t released_from = UINT64_MAX;  // also the messages that are still to come
};

// No handler may begin while holds() is true, because a crash would then release a begun message.
// A flow stays while one of its messages is unfinished.
class Flows {
public:
    bool holds() const { return holds_; }
    // True if begin() would not make it hold.
    bool has_allowance() const { return !is_connected_ || (!holds_ && begun_ < ahead_); }
    bool has_news() const { return has_news_; }
    // When report() should be written.
    Time due_at() const {
        return !is_connected_ ? Time::max()
               : is_due_      ? Time()
               : has_news_ ? reported_at_ + (begun_ >= burst_min ? burst_interval : report_interval)
                           : Time::max();
    }
    // True if handlers were held, and have been let go since the last call.
    bool take_has_let_go() { return std::exchange(has_let_go_, false); }

    void begin_connection(bool is_first) {
        is_connected_ = true;
        is_due_ = holds_ = is_whole_ = !is_first;
        ahead_ = 1;
        begun_ = read_ = read_reported_ = 0;
        next_ = {};
        has_reported_ = false;
    }
    void end_connection() {
        has_let_go_ = has_let_go_ || holds_;
        is_connected_ = is_due_ = holds_ = false;
    }

    // The next messages of the connection have this flow, from this number on.
    void start(const std::string& name, std::uint64_t number, bool is_shared) {
        Flow& flow = by_name_[name];
        flow.name = name;
        flow.marks |= is_shared || number != flow.received + 1 ? Flow::shared : 0;
        next_ = {&flow, number};
    }
    // Returns the place of the first of so many messages.
    Place arrive(std::size_t count, Time now) {
        const Place first = next_;
        if (first.flow != nullptr) {
            next_.number += count;
            first.flow->received = next_.number - 1;
            first.flow->unfinished += count;
            first.flow->used_at = now;
        }
        return first;
    }

    void begin(const Place& place, bool is_out_of_turn) {
        place.flow->begun = place.number;
        place.flow->running.push_back(place.number);
        note_change(*place.flow);
        if ((++begun_ > ahead_ || is_out_of_turn) && is_connected_) {
            is_due_ = holds_ = true;
        }
    }
    void finish(const Place& place) {
        std::vector<std::uint64_t>& running = place.flow->running;
        running.erase(std::remove(running.begin(), running.end(), place.number), running.end());
        --place.flow->unfinished;
        note_change(*place.flow);
        has_news_ = true;
        is_due_ = is_due_ || place.number == 1;  // the sender of a single message waits for it
    }
    // Call it with finish(), before the next report.
    void fail(const Place& place, FateKind kind, const JetwayError& why) {
        constexpr std::size_t message_size_max = 400;
        std::string message = why.message.size() <= message_size_max ? why.message : why.code;
        Value error(Value::Map{{"code", why.code},
                               {"message", std::move(message)},
                               {why.may_have_run ? "begun" : "notRun", true}});
        Flow& flow = *place.flow;
        Flow::Fate* last = flow.fates.size() > flow.reported ? &flow.fates.back() : nullptr;
        if (last != nullptr && last->kind == kind && last->first + last->count == place.number &&
            last->error == error) {
            ++last->count;
        } else {
            flow.fates.push_back({place.number, 1, kind, std::move(error)});
        }
    }
    // The same for a hairpin that is handled without an answer.
    static void spare_answer(const Place& place) {
        place.flow->fates.push_back({place.number, 1, FateKind::handled, {}});
    }
    // Fails a hairpin that has finished. Returns false if its flow is forgotten.
    bool lose_answer(const std::string& name, std::uint64_t number, const std::string& why) {
        const auto found = by_name_.find(name);
        if (found != by_name_.end()) {
            fail({&found->second, number}, FateKind::failed, JetwayError("link-lost", why));
            note_change(found->second);
            has_news_ = true;
        }
        return found != by_name_.end();
    }
    // Gives back this message, and all that follow it in its flow.
    void release_from(const Place& place) {
        constexpr std::uint64_t all = UINT32_MAX;
        Flow& flow = *place.flow;
        if (place.number < flow.released_from || flow.fates.size() == flow.reported) {
            flow.fates.push_back({place.number, all, FateKind::released, {}});
        }
        flow.released_from = std::min(flow.released_from, place.number);
        note_change(flow);
        has_news_ = true;
    }
    // For RECALL. Returns the first message that must leave its backlog, if there is one.
    Place recall(const std::string& name, std::uint64_t from) {
        const auto found = by_name_.find(name);
        if (found == by_name_.end()) {
            return {};
        }
        Flow& flow = found->second;
        const Place first{&flow, std::max(from, flow.begun + 1)};
        note_change(flow);
        is_due_ = true;
        if (first.number > flow.received) {
            return {};
        }
        release_from(first);
        return first;
    }

    void on_settled() { is_due_ = is_due_ || ++read_ - read_reported_ >= read_reports_max; }
    // Over a network, the router holds back good news until the first PING or PROGRESS.
    void ask_for_fates() { is_due_ = is_due_ || (is_connected_ && !has_reported_); }

    // The body of PROGRESS. written() must follow.
    Value::Map report(Time now) {
        if (is_whole_) {
            for (auto& [name, flow] : by_name_) {
                note_change(flow);
            }
        }
        Value::Array flows;
        bool has_backlog = false;
        for (Flow* flow : std::exchange(changed_, {})) {
            flows.emplace_back(describe(*flow, now));
            has_backlog = has_backlog || flow->unfinished > 0;
        }
        if (!flows.empty()) {
            const double pace = ahead_time / std::chrono::duration<double>(std::max<Time::duration>(
                                                 now - reported_at_, std::chrono::microseconds(1)));
            const auto by_pace = static_cast<std::uint64_t>(
                static_cast<double>(std::exchange(begun_, 0)) * std::min(4.0, pace));
            ahead_ =
                std::clamp<std::uint64_t>(by_pace, 1, has_backlog ? ahead_max : idle_ahead_max);
            reported_at_ = now;
            holds_ = true;
        }
        read_reported_ = read_;
        is_due_ = has_news_ = false;
        has_reported_ = true;
        forget_idle(now);
        return {{"flows", std::move(flows)},
                {"ahead", ahead_},
                {"read", read_},
                {"whole", std::exchange(is_whole_, false)}};
    }
    void written() {
        has_let_go_ = has_let_go_ || (holds_ && !is_due_);
        holds_ = holds_ && is_due_;
    }

private:
    static constexpr Duration report_interval = std::chrono::milliseconds(10);
    // A sender may be waiting for the end of a burst.
    static constexpr Duration burst_interval = std::chrono::milliseconds(1);
    static constexpr std::uint64_t burst_min = 64;
    static constexpr Duration ahead_time =
        std::chrono::milliseconds(20);  // a crash fails that work
    static constexpr std::uint64_t ahead_max = 4'096;
    static constexpr std::uint64_t idle_ahead_max = 32;
    static constexpr std::uint64_t read_reports_max = 64;
    static constexpr std::size_t fates_kept = 64;
    static constexpr std::size_t flows_max = 8'192;

    void note_change(Flow& flow) {
        if (!flow.is_changed) {
            flow.is_changed = true;
            changed_.push_back(&flow);
        }
    }

    Value::Array describe(Flow& flow, Time now) const {
        Value::Array fates;
        for (std::size_t i = is_whole_ ? 0 : flow.reported; i < flow.fates.size(); ++i) {
            const Flow::Fate& fate = flow.fates[i];
            fates.emplace_back(
                Value::Array{fate.first, fate.count, static_cast<unsigned>(fate.kind), fate.error});
        }
        flow.reported = std::min(flow.fates.size(), fates_kept);
        flow.fates.erase(flow.fates.begin(),
                         flow.fates.end() - static_cast<std::ptrdiff_t>(flow.reported));
        flow.is_changed = false;
        flow.used_at = now;
        return {flow.name,        flow.received,
                flow.begun,       Value::Array(flow.running.begin(), flow.running.end()),
                std::move(fates), flow.marks};
    }

    void forget_idle(Time now) {
        const Duration lifetime = std::chrono::seconds(by_name_.size() > flows_max ? 1 : 120);
        if (now - swept_at_ < lifetime) {
            return;
        }
        swept_at_ = now;
        for (auto one = by_name_.begin(); one != by_name_.end();) {
            const Flow& flow = one->second;
            const bool is_idle =
                flow.unfinished == 0 && now - flow.used_at >= lifetime && &flow != next_.flow;
            one = is_idle ? by_name_.erase(one) : std::next(one);
        }
    }

    std::map<std::string, Flow> by_name_;
    std::vector<Flow*> changed_;
    Place next_;
    std::uint64_t ahead_ = 1;
    std::uint64_t begun_ = 0;  // since the last report
    std::uint64_t read_ = 0;   // SETTLED frames
    std::uint64_t read_reported_ = 0;
    Time reported_at_{};
    Time swept_at_{};
    bool is_connected_ = false;
    bool is_due_ = false;
    bool holds_ = false;
    bool has_let_go_ = false;
    bool has_news_ = false;
    bool has_reported_ = false;  // on this connection
    bool is_whole_ = false;
};

}  // namespace jetway::detail
