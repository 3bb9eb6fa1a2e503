// MapCall: one streamed call of `jetway map`. It waits in the pool without an input, and gets one
// when its worker is known. After an outage, it calls that worker again.
//
//     waiting ──► joined ──► working ──► storing ──► over
//        ▼                     ▲ ▼
//      unable               resuming
#pragma once

#include "cli/map/map_channel.h"
#include "cli/map/map_report.h"
#include "cli/map/output_file.h"
#include "cli/map/transfer_turns.h"
#include "runtime/client/service_dialler.h"
#include "runtime/io/loop/background.h"

namespace jetway::cli {

// What the calls of one map share.
struct MapCaller {
    const MapOptions& options;
    client::Client& client;
    io::Loop& loop;
    std::string id;
    std::function<void()> on_change;  // it destroys no call
    services::MapRule rule{options.rule};
    base::Instant heard_at{};                           // from any worker
    base::Duration round_trip = base::Duration::max();  // the shortest one
    std::uint64_t largest_output = 0;
};

class MapCall {
public:
    enum class Phase : std::uint8_t { waiting, unable, joined, working, resuming, storing, over };
    using Ending = services::MapRule::Ending;
    // What has gone wrong at this end, if anything.
    enum class Trouble : std::uint8_t { none, input_changed, of_this_input, of_all_outputs };

    // `backlog` counts the inputs that have no call yet.
    MapCall(MapCaller& caller, std::uint64_t backlog);
    ~MapCall();
    MapCall(const MapCall&) = delete;
    MapCall& operator=(const MapCall&) = delete;

    // `admitted` is the upload, with its turn.
    void give(MapTask next, const Transfer& admitted);
    // Ends it without a result.
    void abandon() { end(Ending::returned, {}); }
    void give_up_resuming() { lose(error); }
    // A library's worker begins at once, and says nothing.
    bool reports_start() const { return !is_idle || !greeting_.key.empty(); }
    // Lets both transfers go on to where they are `allowed`.
    void pace();
    // Call it several times a second.
    void review();

    Phase phase = Phase::waiting;
    base::Instant since{};
    std::string worker;
    std::string host;
    bool is_idle = false;  // its worker has a slot for it
    std::optional<MapTask> task;
    base::Instant started_at = base::never;  // of its command
    Transfer upload;
    Transfer download;
    base::Instant resume_until = base::never;  // the owner sets it

    Ending ending = Ending::returned;
    Trouble trouble = Trouble::none;
    base::Error error;  // also of an outage
    std::optional<std::string> detail;
    MapResult result;

private:
    void dial(const std::string& destination, const std::string& header);
    void on_dialled(std::unique_ptr<io::Stream> stream, const std::string& destination,
                    const std::string& header);
    void on_refused(const base::Error& why);
    void on_hello(const std::string& address);
    void on_greeting(const MapMessage& message);
    void on_message(const MapMessage& message);
    void on_result(const MapMessage& message);
    void on_content(base::ByteView bytes, bool is_last);
    void on_small_result();
    void store(base::ByteView bytes, bool is_last);
    void on_unwritable(const base::Error& why);
    void on_closed(const base::Error& why);
    void lose(const base::Error& why);
    void enter(Phase next);
    void end(Ending how, base::Error why, Trouble own = Trouble::none);

    MapCaller& caller_;
    std::unique_ptr<client::ServiceDialler> dialler_;
    std::unique_ptr<MapChannel> channel_;
    std::optional<std::uint64_t> request_;  // in the pool
    std::uint64_t last_request_ = 0;
    MapMessage greeting_;
    bool has_joined_ = false;
    bool may_call_worker_ = true;
    std::uint64_t upload_paused_at_ = 0;
    std::uint64_t download_paused_at_ = 0;
    base::Instant act_at_{};  // of the next try to resume, or the next sign of life
    std::string stamp_;
    std::string input_inode_;
    SentFile input_;
    std::optional<MapMessage::Form> form_;  // of the result
    bool is_unfit_ = false;
    std::shared_ptr<OutputFile> output_;
    std::optional<io::Background<void>> storing_;
};

}  // namespace jetway::cli
