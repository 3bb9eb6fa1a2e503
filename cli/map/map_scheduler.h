// MapScheduler: keeps a few calls waiting in the pool, and chooses the input for each one that gets a
// worker. MapRule decides about reruns, and TransferTurns about the line.
#pragma once

#include <deque>
#include <list>

#include "cli/map/map_call.h"
#include "cli/map/map_inputs.h"
#include "cli/map/transfer_turns.h"

namespace jetway::cli {

class MapScheduler {
public:
    // The references are borrowed. The destructor cancels all calls.
    MapScheduler(const MapOptions& options, MapInputs& inputs, MapReport& report,
                 client::Client& client);

    bool has_ended() const;
    // Why the whole map has stopped.
    const std::optional<base::Error>& failure() const { return failure_; }

private:
    using Phase = MapCall::Phase;

    std::size_t count(Phase phase) const;
    std::uint64_t unsent() const;
    void conclude(MapCall& call);
    void refill();
    void review_line();
    void review_outages();
    bool is_stranded(const MapCall& call) const;
    void employ(MapCall& call);
    void ask();
    void watch_workers();
    MapReport::Progress progress() const;
    void review();

    MapCaller caller_;
    MapInputs& inputs_;
    MapReport& report_;
    io::Loop& loop_ = caller_.loop;
    std::deque<MapTask> queue_;
    std::list<MapCall> calls_;
    std::size_t calls_max_;
    TransferTurns uploads_;
    TransferTurns downloads_;
    std::size_t idle_for_line_ =
        0;  // so many calls wait for their uploads' turn, with an idle slot
    base::Instant line_limited_at_{};
    std::deque<base::Instant> starts_;
    std::uint64_t next_number_ = 0;
    std::uint64_t bytes_ = 0;
    base::Duration usual_run_time_{};
    base::Instant ask_at_{};
    base::Instant served_at_ = loop_.now();
    base::Error refusal_;
    bool has_said_waiting_ = false;
    bool has_said_unable_ = false;
    std::time_t reviewed_at_ = std::time(nullptr);  // this clock goes on while the machine sleeps
    std::optional<base::Instant> woken_at_;
    std::optional<base::Error> failure_;
    io::Timer timer_{loop_, [this] { review(); }};
};

}  // namespace jetway::cli
