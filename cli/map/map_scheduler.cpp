#include "cli/map/map_scheduler.h"

#include <set>

#include "base/hex.h"
#include "runtime/io/files/file.h"
#include "runtime/io/tls/issuer.h"

namespace jetway::cli {

MapScheduler::MapScheduler(const MapOptions& options, MapInputs& inputs, MapReport& report,
                           client::Client& client)
    : caller_{options, client, client.runtime().loop(), base::to_hex(io::random_secret(16)),
              [this] { timer_.set(loop_.now()); }},
      inputs_(inputs),
      report_(report),
      calls_max_(std::min<std::size_t>(1'024, io::most_open_files() / 4)) {
    timer_.set(loop_.now());
}

bool MapScheduler::has_ended() const {
    return failure_ || (inputs_.has_ended() && queue_.empty() &&
                        std::ranges::none_of(
                            calls_, [](const MapCall& call) { return call.task.has_value(); }));
}

std::size_t MapScheduler::count(Phase phase) const {
    return static_cast<std::size_t>(std::ranges::count(calls_, phase, &MapCall::phase));
}

std::uint64_t MapScheduler::unsent() const {
    return queue_.size() + (queue_.empty() ? 0 : inputs_.known_left());
}

// --- Inputs

void MapScheduler::conclude(MapCall& call) {
    using Ending = MapCall::Ending;
    using Trouble = MapCall::Trouble;
    using Verdict = services::MapRule::Verdict;
    const base::Instant now = loop_.now();
    if (!call.task) {
        if (!call.error.code.empty()) {
            refusal_ = call.error;
            ask_at_ = now + std::chrono::milliseconds(500);
        }
        return;
    }
    if (call.trouble == Trouble::of_all_outputs) {
        failure_ = {"failed", call.error.detail};
        return;
    }
    MapTask& task = *call.task;
    const Ending ending = call.trouble == Trouble::none ? call.ending : Ending::returned;
    Verdict verdict = caller_.rule.on_ended(task.item, call.worker, ending, now);
    task.may_have_run = task.may_have_run || call.started_at != base::never;
    if (call.trouble == Trouble::input_changed && ++task.changes < MapTask::changes_max) {
        task.ready_at = now + std::chrono::seconds(2);
    } else if (call.trouble != Trouble::none) {
        task.failures.push_back({call.error});
        verdict = Verdict::failed;
    } else if (ending == Ending::lost && verdict == Verdict::failed) {
        task.failures.push_back(
            {{"link-lost", "it has lost its worker, or exceeded `run_timeout`, " +
                               std::to_string(task.item.losses) + " times: " + call.error.detail},
             call.worker,
             call.host});
    } else if (ending == Ending::failed || ending == Ending::rejected || ending == Ending::unfit) {
        task.failures.push_back({call.error, call.worker, call.host, call.detail});
    }
    if (verdict == Verdict::done) {
        const base::Duration run_time = now - std::min(now, call.started_at);
        usual_run_time_ =
            usual_run_time_ == base::Duration{} ? run_time : (7 * usual_run_time_ + run_time) / 8;
        report_.on_done(task, call.worker, std::move(call.result));
    } else if (verdict == Verdict::failed) {
        report_.on_failed(task);
    } else {
        report_.on_again(task);
        queue_.push_front(std::move(task));
    }
}

// The last task of the queue is a new one, if there is any.
void MapScheduler::refill() {
    constexpr std::size_t queue_max = 1'000;
    while ((queue_.empty() || queue_.back().may_have_run || !queue_.back().failures.empty()) &&
           queue_.size() < queue_max && !report_.is_full()) {
        std::optional<MapInput> input = inputs_.next();
        if (!input) {
            return;
        }
        MapTask task{.input = std::move(*input), .number = next_number_++};
        if (task.input.problem) {
            task.failures.push_back({*task.input.problem});
            report_.on_failed(task);
        } else {
            queue_.push_back(std::move(task));
        }
    }
}

// --- The line

void MapScheduler::review_line() {
    const base::Instant now = loop_.now();
    const base::Duration round_trip =
        caller_.round_trip == base::Duration::max()
            ? base::Duration{}
            : std::min<base::Duration>(caller_.round_trip, std::chrono::seconds(1));
    for (const auto& [turns, direction] :
         {std::pair(&uploads_, &MapCall::upload), std::pair(&downloads_, &MapCall::download)}) {
        std::vector<Transfer*> unfinished;
        for (MapCall& call : calls_) {
            Transfer& transfer = call.*direction;
            const std::uint64_t arrived =
                transfer.arrived - std::exchange(transfer.counted, transfer.arrived);
            turns->on_arrived(arrived);
            bytes_ += arrived;
            if (call.phase == Phase::working && transfer.arrived < transfer.size) {
                unfinished.push_back(&transfer);
            }
        }
        turns->review(std::move(unfinished), round_trip, now);
    }
    for (MapCall& call : calls_) {
        if (call.phase == Phase::working) {
            call.pace();
            const bool awaits_turn =
                call.download.turn == 0 && call.download.allowed < call.download.size;
            line_limited_at_ = awaits_turn ? now : line_limited_at_;
        }
    }
}

// While no worker is heard, this machine may be the one that is offline, and giving up would gain
// nothing. A worker that was silent while others were heard has had its time already.
void MapScheduler::review_outages() {
    using namespace std::chrono_literals;
    const base::Instant now = loop_.now();
    const std::time_t before = std::exchange(reviewed_at_, std::time(nullptr));
    woken_at_ = std::chrono::seconds(reviewed_at_ - before) > 5s ? now : woken_at_;
    for (MapCall& call : calls_) {
        if (call.phase != Phase::resuming) {
            continue;
        }
        if (woken_at_ == now) {
            call.resume_until = base::never;
            call.since = now;
        }
        const bool is_online =
            caller_.heard_at > call.since || (now > call.since + 30s && count(Phase::working) > 0);
        if (call.resume_until == base::never && is_online) {
            const bool is_dead = (call.error.code == "timeout" || call.error.code == "no-route") &&
                                 now < call.since + 3s && (!woken_at_ || now > *woken_at_ + 1min);
            call.resume_until = now + (is_dead ? 1s : 15s);
        }
        if (now >= call.resume_until) {
            call.give_up_resuming();
        }
    }
}

// --- Workers

// True if its input crawls through a worker's own slow line, or has waited at a busy worker for longer
// than another upload would take.
// If the worker had promised a slot, or the upload has stalled, it may only be the line, which gets more time.
bool MapScheduler::is_stranded(const MapCall& call) const {
    if (call.phase != Phase::working || !call.reports_start() || call.started_at != base::never) {
        return false;
    }
    if (loop_.now() >= call.since + std::chrono::seconds(2) &&
        uploads_.is_left_behind(call.upload)) {
        return true;
    }
    const base::Duration upload_time = call.upload.moved_at - call.since;
    return loop_.now() >=
           call.upload.moved_at +
               std::max<base::Duration>(
                   upload_time,
                   std::chrono::seconds(
                       call.is_idle || call.upload.arrived < call.upload.size ? 10 : 1));
}

void MapScheduler::employ(MapCall& call) {
    using namespace std::chrono_literals;
    const base::Instant now = loop_.now();
    const auto fits = [&](const MapTask& task) {
        return now >= task.ready_at && caller_.rule.may_run(task.item, call.worker, now);
    };
    auto next = std::ranges::find_if(queue_, fits);
    if (next == queue_.end() && call.is_idle) {
        const auto holder = std::ranges::find_if(calls_, [&](const MapCall& other) {
            return is_stranded(other) && other.worker != call.worker && fits(*other.task);
        });
        if (holder != calls_.end()) {
            holder->task->may_have_run = true;  // its worker may start it before it hears of this
            holder->abandon();
            conclude(*holder);
            holder->task.reset();
            next = queue_.begin();
        }
    }
    // The last large inputs wait a moment for an idle slot, so that they cross the line only once.
    const bool is_early = next != queue_.end() && !call.is_idle &&
                          next->input.size > unpaced_bytes && now < call.since + 500ms &&
                          unsent() <= count(Phase::working) / 2;
    if (next != queue_.end() && !is_early) {
        if (const Transfer upload = uploads_.admit(next->input.size, now); upload.turn != 0) {
            starts_.push_back(now);
            caller_.rule.on_placed(next->item, call.worker);
            call.give(std::move(*next), upload);
            queue_.erase(next);
            return refill();
        }
        idle_for_line_ += call.is_idle ? 1 : 0;
        line_limited_at_ = call.is_idle ? now : line_limited_at_;
    }
    if (now >= call.since + 3s) {
        call.abandon();
    }
}

// As many calls wait as have begun in the last second, so another caller's job soon has its turn.
// Those that busy workers have taken count, too: the next ones then get through to an idle worker.
void MapScheduler::ask() {
    constexpr std::size_t spare_calls = 2;
    while (!starts_.empty() && starts_.front() + std::chrono::seconds(1) < loop_.now()) {
        starts_.pop_front();
    }
    const auto in_vain = static_cast<std::size_t>(std::ranges::count_if(
        calls_, [](const MapCall& call) { return call.phase == Phase::joined && !call.is_idle; }));
    const auto misplaced =
        static_cast<std::size_t>(std::ranges::count_if(calls_, [this](const MapCall& call) {
            return is_stranded(call) || call.phase == Phase::resuming;
        }));
    const std::uint64_t needed = unsent() + (misplaced > 0 ? misplaced + in_vain : 0);
    const std::uint64_t wanted =
        idle_for_line_ >= spare_calls + starts_.size()
            ? 0
            : std::min<std::uint64_t>(
                  spare_calls + std::max(starts_.size(), unsent() == 0 ? in_vain : 0), needed);
    for (std::size_t waiting = count(Phase::waiting);
         waiting < wanted && calls_.size() < calls_max_ && loop_.now() >= ask_at_; ++waiting) {
        calls_.emplace_back(caller_, unsent() - std::min<std::uint64_t>(unsent(), wanted));
    }
}

void MapScheduler::watch_workers() {
    const auto unable = std::ranges::find(calls_, Phase::unable, &MapCall::phase);
    const std::size_t resuming = count(Phase::resuming);
    if ((queue_.empty() && resuming == 0) ||
        count(Phase::waiting) + count(Phase::unable) + resuming < calls_.size()) {
        served_at_ = loop_.now();
        has_said_waiting_ = false;
        refusal_ = {};
        if (unable != calls_.end() && !std::exchange(has_said_unable_, true)) {
            report_.remark(unable->error.detail);
        }
    } else if (loop_.now() >= served_at_ + std::chrono::seconds(2)) {
        refusal_ = unable != calls_.end() ? unable->error : refusal_;
        // If it has said so before, there are able workers, too.
        if (refusal_.code == "forbidden" || refusal_.code == "bad-envelope" ||
            (refusal_.code == "unsupported" && !has_said_unable_)) {
            failure_ = refusal_;
        } else if (!std::exchange(has_said_waiting_, true)) {
            report_.remark("waiting for a free worker of " + caller_.options.service +
                           (refusal_.detail.empty() ? "" : " (" + refusal_.detail + ")"));
        }
    }
}

MapReport::Progress MapScheduler::progress() const {
    using namespace std::chrono_literals;
    MapReport::Progress shown{.left = inputs_.known_left() + queue_.size(),
                              .knows_total = inputs_.knows_total(),
                              .bytes = bytes_};
    std::set<std::string_view> workers;
    bool has_work = false;
    for (const MapCall& call : calls_) {
        if (!call.task) {
            continue;
        }
        ++shown.left;
        workers.insert(call.worker);
        if (call.upload.arrived < call.upload.size || call.download.size > 0) {
            continue;
        }
        has_work = true;
        const base::Duration age =
            loop_.now() -
            std::min(loop_.now(), call.reports_start() ? call.started_at : call.upload.moved_at);
        if (usual_run_time_ > 0s &&
            age > std::max<base::Duration>({3 * usual_run_time_, 5s, shown.straggler_age})) {
            shown.straggler = &call.task->input;
            shown.straggler_worker = call.worker;
            shown.straggler_age = age;
        }
    }
    shown.workers = workers.size();
    shown.is_line_the_limit = !has_work || loop_.now() < line_limited_at_ + 3s;
    return shown;
}

void MapScheduler::review() {
    if (failure_) {
        return;
    }
    timer_.set(loop_.now() + std::chrono::milliseconds(50));
    std::ranges::for_each(calls_, &MapCall::review);
    review_outages();
    review_line();
    std::erase_if(calls_, [this](MapCall& call) {
        if (call.phase == Phase::over) {
            conclude(call);
        }
        return call.phase == Phase::over;
    });
    refill();
    if (failure_ = failure_ ? failure_ : inputs_.failure(); failure_) {
        return;
    }
    idle_for_line_ = 0;
    for (const bool is_idle : {true, false}) {
        for (MapCall& call : calls_) {
            if (call.phase == Phase::joined && call.is_idle == is_idle) {
                employ(call);
            }
        }
    }
    ask();
    watch_workers();
    if (report_.is_bar_due(loop_.now())) {
        report_.show(progress(), loop_.now());
    }
}

}  // namespace jetway::cli
