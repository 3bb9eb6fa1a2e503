#include "cli/map/file_job.h"

#include "base/hex.h"
#include "envelope/call_id.h"
#include "router/services/map_rule.h"
#include "runtime/io/files/file.h"
#include "runtime/io/tls/issuer.h"

namespace jetway::cli {

namespace {

constexpr base::Duration silent_caller_timeout = std::chrono::seconds(15);
constexpr base::Duration suspended_caller_pause = std::chrono::seconds(5);
constexpr base::Duration kept_item_timeout = std::chrono::hours(1);
constexpr base::Duration item_ack_interval = std::chrono::milliseconds(10);
// A caller's hang-up can look like an outage. Its CANCEL then follows within this time.
constexpr base::Duration hang_up_cancel_delay = std::chrono::seconds(2);
constexpr base::Duration stale_cancel_delay = std::chrono::seconds(10);  // after a resumption

}  // namespace

FileJob::FileJob(FileWorker& worker, std::uint64_t number, const envelope::EnvelopeView& request,
                 ExecPool::Job command)
    : worker_(worker),
      number_(number),
      caller_(request.source),
      command_(std::move(command)),
      is_streamed_(!request.stream.empty()),
      is_item_(is_streamed_ &&
               (number == 0 || !envelope::find_header(request.headers, map_header).empty())),
      has_slot_(number != 0) {
    if (!is_streamed_) {
        open_input();
        on_content(std::exchange(command_.input, {}), true);
        return;
    }
    client::RouterAccess access = worker_.client.access();
    access.options.timeout = std::chrono::seconds(30);
    dialler_ = std::make_unique<client::ServiceDialler>(
        worker_.loop, std::move(access.router), std::move(access.options),
        std::string(request.stream), std::bind_front(&FileJob::on_dialled, this));
}

// --- The stream

MapChannel::Events FileJob::events() {
    MapChannel::Events all{.on_content = std::bind_front(&FileJob::on_content, this),
                           .on_end = [this] { on_end(); },
                           .on_closed = std::bind_front(&FileJob::on_closed, this),
                           .on_sent_all = worker_.on_change};
    if (is_item_) {
        all.on_message = std::bind_front(&FileJob::on_message, this);
    }
    return all;
}

void FileJob::on_dialled(base::Result<std::unique_ptr<io::Stream>> stream) {
    if (!stream) {
        return break_off(stream.error());
    }
    channel_ = std::make_unique<MapChannel>(worker_.loop, std::move(*stream), events());
    channel_->greet(is_item_ ? worker_.client.address() : "");
    enter(Phase::empty);
    if (!is_item_) {
        open_input();
        on_content(std::exchange(command_.input, {}), false);
    }
}

void FileJob::introduce(bool is_idle) {
    if (phase_ != Phase::empty || !channel_) {
        return;
    }
    if (key_.empty()) {
        key_ = base::to_hex(io::random_secret(16));
        channel_->send(
            {.has_acks = true,
             .host = io::host_name(),
             .worker = worker_.client.address(),
             .key = key_,
             .is_idle = is_idle,
             .is_failing = worker_.failures_in_row >= services::MapRule::failures_in_row_max});
    } else if (is_idle && !has_said_idle_) {
        channel_->send({.is_idle = true});
    }
    has_said_idle_ = has_said_idle_ || is_idle;
}

void FileJob::on_message(const MapMessage& message) {
    active_at_ = worker_.loop.now();
    if (message.until > 0) {
        channel_->pause_at(message.until);
    }
    if (phase_ == Phase::empty) {
        item_ = message;
        item_.content = {};
        if (!message.form || number_ == 0) {
            return worker_.on_change();
        }
        worker_.latest_input = item_.size;
        worker_.has_room_for(item_.size) ? open_input() : give_back();
    }
}

void FileJob::on_end() {
    if (phase_ == Phase::sending && channel_->has_sent_all()) {
        enter(Phase::over);
    } else if (phase_ < Phase::ready) {
        is_item_ ? give_back() : on_content({}, true);
    }
}

void FileJob::on_closed(const base::Error& why) {
    if (item_.is_kept && channel_->is_outage(why)) {
        active_at_ = worker_.loop.now();
        outage_at_ = std::min(outage_at_, active_at_);
    } else {
        break_off({"cancelled", "the stream broke: " + why.detail});
    }
}

bool FileJob::resume_with(FileJob& call) {
    if (!item_.is_kept || is_broken_ || phase_ == Phase::empty || phase_ == Phase::over ||
        call.item_.resumed_key != key_ || call.item_.offset > output_.size) {
        return false;
    }
    active_at_ = worker_.loop.now();
    outage_at_ = std::min(outage_at_, active_at_);
    channel_ = std::move(call.channel_);
    channel_->resume(events(), item_.size - received_);
    channel_->send(
        {.has_started = phase_ >= Phase::running, .is_resumed = true, .received = received_});
    if (phase_ == Phase::sending) {
        send_result(call.item_.offset);
    }
    call.break_off({"cancelled", "the call has resumed an earlier item"});
    return true;
}

// --- The work

void FileJob::open_input() {
    const base::Result<std::string> folder = worker_.scratch.make(std::to_string(number_));
    const base::Result<void> opened = folder ? files_.emplace(*folder, item_).open_input(item_.size)
                                             : base::Error{"unfit", folder.error().detail};
    if (!opened) {
        return fail(opened.error());
    }
    if (is_item_) {
        const auto set = [this](const char* name, const std::string& value) {
            std::erase_if(command_.environment,
                          [name](const auto& one) { return one.first == name; });
            command_.environment.emplace_back(name, value);
        };
        const std::string id = "map-" + item_.map + "-" + std::to_string(item_.index);
        set("JETWAY_ATTEMPT", std::to_string(item_.attempt));
        set("JETWAY_DUPLICATE", item_.is_again || item_.attempt > 1 ? "1" : "0");
        set("JETWAY_CALL_ID", !item_.map.empty() && envelope::is_call_id(id) ? id : "");
    }
    enter(Phase::receiving);
}

void FileJob::on_content(base::ByteView bytes, bool is_last) {
    if (phase_ != Phase::receiving) {
        return;
    }
    if (const base::Result<void> written = files_->write_input(bytes, is_last); !written) {
        return fail(written.error());
    }
    const base::Instant now = worker_.loop.now();
    received_ += item_.size > 0 ? bytes.size() : 0;
    if (item_.has_acks && received_ > 0) {
        is_last ? acknowledge() : ack_timer_.set(acknowledged_at_ + item_ack_interval);
    }
    if (is_last) {
        worker_.receive_time = now - since_;
        worker_.largest_input = std::max(worker_.largest_input, received_);
        enter(Phase::ready);
    }
}

void FileJob::acknowledge() {
    ack_timer_.set(base::never);
    if (phase_ == Phase::receiving) {
        acknowledged_at_ = worker_.loop.now();
        channel_->send({.received = received_});
    }
}

void FileJob::start() {
    ExecPool::Job command{.input = {},
                          .environment = std::move(command_.environment),
                          .on_done = std::bind_front(&FileJob::on_exit, this),
                          .deadline = command_.deadline};
    if (const base::Result<void> lent = files_->lend_to(command, worker_.has_paths); !lent) {
        return fail(lent.error());
    }
    if (is_item_) {
        channel_->send({.has_started = true});
    }
    renew(std::chrono::milliseconds(50));
    enter(Phase::running);
    worker_.pool.start(number_, std::move(command));
    if (files_) {
        files_->on_lent();
    }
}

void FileJob::on_exit(const base::Result<base::Bytes>& result) {
    // Many programs exit with 0 after a failed write.
    if (is_item_ && (result || result.error().code == "failed") && files_->is_disk_full()) {
        worker_.budget.on_full(item_.size);
        return fail({"unfit", "the worker's $TMPDIR is full: No space left on device"});
    }
    if (const base::Result<void> whole = result ? files_->check_left_behind() : result.error();
        !whole) {
        return fail(whole.error());
    }
    worker_.run_time = std::max<base::Duration>(
        {worker_.loop.now() - since_, worker_.run_time * 7 / 8, std::chrono::milliseconds(1)});
    if (!item_.wants_folder) {
        on_output(files_->output_opener()());
        return worker_.start_next();  // the next review can be a millisecond away
    }
    enter(Phase::packing);
    packing_.emplace(worker_.loop, files_->output_opener(),
                     std::bind_front(&FileJob::on_output, this));
}

void FileJob::on_output(base::Result<SentFile> output) {
    if (!output) {
        return fail(output.error());
    }
    worker_.failures_in_row = 0;
    if (!is_streamed_) {
        const base::Result<std::string> content =
            io::read_file(files_->output_path(), item_value_bytes_max);
        if (!content) {
            return fail(
                {"failed", "the command wrote more than an answer can hold: use `jetway map`"});
        }
        has_slot_ = false;
        command_.on_done(base::Bytes(content->begin(), content->end()));
        return enter(Phase::over);
    }
    output_ = std::move(*output);
    worker_.budget.on_output(item_.size, output_.size * (item_.wants_folder ? 2 : 1));
    result_ = {.form = MapMessage::Form::bytes};
    send_result(0);
}

void FileJob::send_result(std::uint64_t offset) {
    if (is_broken_) {
        return enter(Phase::over);  // without an orderly end, the caller counts a loss
    }
    if (is_item_ && result_.form) {
        result_.size = output_.size - offset;
        channel_->send(result_);
    }
    channel_->pause_at(item_.is_paced ? offset + unpaced_bytes : UINT64_MAX);
    channel_->send_file(output_, offset);
    channel_->end(is_item_ ? std::nullopt : failure_);
    enter(Phase::sending);
}

// --- The end

// An item that ends without a result goes to another worker.
void FileJob::fail(base::Error why) {
    const bool is_unfit = why.code == "unfit";
    why.code = is_unfit ? "failed" : why.code;
    failure_ = why;
    worker_.run_time = phase_ >= Phase::running ? base::Duration{} : worker_.run_time;
    const bool is_given_up = why.code == "cancelled" || why.cause.code == base::cause::given_up;
    worker_.failures_in_row += is_given_up ? 0 : 1;
    if (!is_item_ || !is_given_up) {
        has_slot_ = has_slot_ && is_streamed_;
        command_.on_done(why);
        result_ = {
            .form = MapMessage::Form::error,
            .content = client::pack_failure(
                why, phase_ == Phase::running ? worker_.pool.detail()
                                              : client::FailureDetail{.host = io::host_name()}),
            .is_unfit = is_unfit};
    }
    is_streamed_ ? send_result(0) : enter(Phase::over);
}

void FileJob::give_back() {
    if (is_item_ && channel_ && phase_ <= Phase::ready) {
        fail({"cancelled", "the item has not started"});
    }
}

// After an outage, the caller's router cancels the requests that it has given up meanwhile.
void FileJob::cancel() {
    const base::Instant now = worker_.loop.now();
    if (now - hang_up_cancel_delay < outage_at_ ||
        (channel_->is_open() && now >= active_at_ + stale_cancel_delay)) {
        break_off({"cancelled", "the caller has cancelled"});
    }
}

void FileJob::break_off(const base::Error& why) {
    is_broken_ = true;
    if (phase_ == Phase::running) {
        return worker_.pool.cancel(number_, why);
    }
    if (phase_ < Phase::running) {
        failure_ = why;
    }
    packing_.reset();
    dialler_.reset();
    enter(Phase::over);
}

void FileJob::renew(base::Duration interval) {
    if (has_slot_ && worker_.loop.now() >= renewed_at_ + interval) {
        renewed_at_ = worker_.loop.now();
        worker_.client.renew(number_);
    }
}

void FileJob::release_slot() {
    if (std::exchange(has_slot_, false)) {
        worker_.client.answer(number_, failure_ ? *failure_
                                       : phase_ < Phase::running
                                           ? base::Error{"cancelled", "the caller is silent"}
                                           : base::Result(base::ByteView()));
    }
}

void FileJob::review() {
    const base::Instant now = worker_.loop.now();
    if (phase_ == Phase::over) {
        return release_slot();
    }
    if (phase_ == Phase::running) {
        const bool is_overdue =
            item_.run_timeout_ms > 0 && (outage_at_ != base::never || !has_slot_) &&
            std::cmp_greater((now - since_) / std::chrono::milliseconds(1), item_.run_timeout_ms);
        if (is_overdue ||
            (channel_ && !channel_->is_open() && now >= active_at_ + kept_item_timeout)) {
            break_off({"cancelled", "its time is over"});
        }
        return;
    }
    renew(std::chrono::milliseconds(300));
    if (!is_item_ || !channel_ || phase_ == Phase::ready || phase_ == Phase::packing) {
        return;
    }
    active_at_ = channel_->take_moved_bytes() > 0 ? now : active_at_;
    const bool is_silent = now >= active_at_ + silent_caller_timeout;
    if (is_silent && phase_ == Phase::empty) {
        worker_.suspended_callers[caller_] = now + suspended_caller_pause;
        give_back();
    }
    // The next job needn't wait for the caller's receipt. But `serve` exits once it has answered.
    const bool is_sent = item_.is_kept && channel_->has_sent_all() && !worker_.is_stopping &&
                         (!worker_.has_paths || output_.size <= unpaced_bytes);
    if (is_silent || is_sent) {
        release_slot();
    }
    if (now >= active_at_ + kept_item_timeout && (!channel_->is_open() || number_ == 0)) {
        break_off({"cancelled", "the caller has not come back"});
    }
}

void FileJob::enter(Phase phase) {
    phase_ = phase;
    active_at_ = since_ = worker_.loop.now();
    if (phase >= Phase::sending) {
        files_.reset();
    }
    worker_.on_change();
}

}  // namespace jetway::cli
