// MapCall: one streamed call of `jetway map`. It waits in the pool without an input, and gets one
// when its worker is known.
//
//     waiting ──► joined ──► working ──► storing ──► over
#pragma once

#include "cli/map/map_channel.h"
#include "cli/map/map_report.h"
#include "envelope/address.h"
#include "runtime/client/service_dialler.h"
#include "runtime/io/loop/background.h"

namespace jetway::cli {

class MapCall {
public:
    enum class Phase : std::uint8_t { waiting, joined, working, storing, over };
    enum class Outcome : std::uint8_t { refused, given_back, lost, failed, unwritable, done };

    // `on_change` must not destroy the call. `backlog` counts the inputs that have no call yet.
    MapCall(client::Client& client, std::string service, std::uint64_t backlog,
            std::function<void()> on_change);
    ~MapCall();
    MapCall(const MapCall&) = delete;
    MapCall& operator=(const MapCall&) = delete;

    void give(MapTask next, bool is_file, const std::string& suffix, const std::string& map);
    // Ends it without a result.
    void abandon() { end(Outcome::given_back, {}); }
    std::uint64_t take_moved_bytes() { return channel_ ? channel_->take_moved_bytes() : 0; }
    std::string_view machine() const { return envelope::split_address(failure.worker).machine; }

    Phase phase = Phase::waiting;
    base::Instant since{};
    Outcome outcome = Outcome::refused;
    std::optional<MapTask> task;
    MapFailure failure;    // it names the worker in any case
    std::string content;   // of a result without an output file
    bool is_idle = false;  // its worker has nothing else to do
    bool has_started = false;

private:
    void on_dialled(base::Result<std::unique_ptr<io::Stream>> stream, std::uint64_t backlog);
    void on_message(const MapMessage& message);
    void on_content(base::ByteView bytes, bool is_last);
    void on_closed(const base::Error& why);
    void enter(Phase next);
    void end(Outcome how, base::Error why);

    client::Client& client_;
    std::string service_;
    std::function<void()> on_change_;
    std::unique_ptr<client::ServiceDialler> dialler_;
    std::unique_ptr<MapChannel> channel_;
    std::optional<std::uint64_t> request_;
    MapMessage::Form form_ = MapMessage::Form::bytes;
    std::shared_ptr<OutputFile> output_;
    std::optional<io::Background<void>> storing_;
};

}  // namespace jetway::cli
