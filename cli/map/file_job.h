// FileJob: one request or one item of a map, from the arrival of its input to the delivery of its output.
//
//     empty ──► receiving ──► ready ──► running ──► packing ──► sending ──► over
//
// An item can outlive its stream and its request: it then waits for its caller without a slot.
#pragma once

#include "cli/map/disk_budget.h"
#include "cli/map/job_files.h"
#include "cli/map/scratch_folder.h"
#include "runtime/client/service_dialler.h"
#include "runtime/io/loop/background.h"

namespace jetway::cli {

// What the jobs of one worker share.
struct FileWorker {
    client::Client& client;
    io::Loop& loop;
    ExecPool& pool;
    ScratchFolder scratch;
    bool has_paths = false;           // otherwise the files are the command's stdin and stdout
    std::function<void()> on_change;  // it destroys no job
    std::function<void()> start_next;
    std::function<bool(std::uint64_t input)> has_room_for;
    DiskBudget budget{};
    std::uint64_t latest_input = 0;  // its size
    base::Duration run_time{};       // of recent commands; zero after a failure
    base::Duration receive_time{};
    std::uint64_t largest_input = 0;
    std::size_t failures_in_row = 0;
    bool is_stopping = false;
    std::map<std::string, base::Instant> suspended_callers{};  // and until when they count as such
};

class FileJob {
public:
    enum class Phase : std::uint8_t { empty, receiving, ready, running, packing, sending, over };

    // `number` is that of the request, or 0 for a call that may only resume another job.
    FileJob(FileWorker& worker, std::uint64_t number, const envelope::EnvelopeView& request,
            ExecPool::Job command);
    FileJob(const FileJob&) = delete;
    FileJob& operator=(const FileJob&) = delete;

    Phase phase() const { return phase_; }
    std::uint64_t number() const { return number_; }
    const std::string& caller() const { return caller_; }
    bool is_item() const { return is_item_; }
    bool has_slot() const { return has_slot_; }
    bool is_promised_idle() const { return phase_ == Phase::empty && has_said_idle_; }
    bool asks_to_resume() const { return phase_ == Phase::empty && !item_.resumed_key.empty(); }
    // False while its command is not due, and its caller is absent.
    bool is_active() const {
        return has_slot_ || phase_ == Phase::ready || phase_ == Phase::running;
    }
    DiskBudget::Job disk_use() const {
        return {item_.size, item_.size - std::min(item_.size, received_), phase_ >= Phase::sending};
    }

    // Tells the caller of an empty item about this worker, as far as that is news.
    void introduce(bool is_idle);
    void start();
    // Continues on the stream of `call`, if that asks for this job.
    bool resume_with(FileJob& call);
    // Sends an item that hasn't begun back to its caller.
    void give_back();
    void cancel();
    void break_off(const base::Error& why);
    // Checks the timeouts, and answers the request when it needs its slot no longer.
    void review();

private:
    MapChannel::Events events();
    void on_dialled(base::Result<std::unique_ptr<io::Stream>> stream);
    void on_message(const MapMessage& message);
    void open_input();
    void on_content(base::ByteView bytes, bool is_last);
    void acknowledge();
    void on_end();
    void on_closed(const base::Error& why);
    void on_exit(const base::Result<base::Bytes>& result);
    void on_output(base::Result<SentFile> output);
    void send_result(std::uint64_t offset);
    void fail(base::Error why);
    void renew(base::Duration interval);
    void release_slot();
    void enter(Phase phase);

    FileWorker& worker_;
    std::uint64_t number_;
    std::string caller_;
    ExecPool::Job command_;
    bool is_streamed_;
    bool is_item_;
    bool has_slot_;  // its request is unanswered
    bool is_broken_ = false;
    bool has_said_idle_ = false;
    Phase phase_ = Phase::empty;
    base::Instant since_ = worker_.loop.now();
    base::Instant active_at_ = since_;
    base::Instant renewed_at_ = since_;
    base::Instant acknowledged_at_{};
    base::Instant outage_at_ = base::never;  // the first one
    std::string key_;
    MapMessage item_;
    std::uint64_t received_ = 0;
    MapMessage result_;
    SentFile output_;
    std::optional<base::Error> failure_;
    std::unique_ptr<client::ServiceDialler> dialler_;
    std::unique_ptr<MapChannel> channel_;  // after an outage, it is closed
    std::optional<JobFiles> files_;
    std::optional<io::Background<SentFile>> packing_;
    io::Timer ack_timer_{worker_.loop, [this] { acknowledge(); }};
};

}  // namespace jetway::cli
