#include "cli/map/map_call.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cstring>

#include "cli/calls/payload.h"
#include "envelope/cursor.h"
#include "envelope/packer.h"
#include "faces/console/text.h"

namespace jetway::cli {

MapCall::MapCall(client::Client& client, std::string service, std::uint64_t backlog,
                 std::function<void()> on_change)
    : client_(client), service_(std::move(service)), on_change_(std::move(on_change)) {
    client::RouterAccess access = client.access();
    dialler_ = std::make_unique<client::ServiceDialler>(
        client.runtime().loop(), std::move(access.router), std::move(access.options),
        client::ServiceDialler::Accepting{service_},
        [this, backlog](auto stream) { on_dialled(std::move(stream), backlog); });
}

MapCall::~MapCall() {
    if (request_) {
        client_.forget(*request_);
        if (outcome <= Outcome::lost) {
            client_.cancel_handler(service_, *request_);
        }
    }
}

void MapCall::on_dialled(base::Result<std::unique_ptr<io::Stream>> stream, std::uint64_t backlog) {
    if (!stream) {
        return end(Outcome::refused, stream.error());
    }
    const auto on_hello = [this](const std::string& worker) {
        failure.worker = console::printable(worker);
        client_.forget(request_.value_or(0));
        if (worker.empty()) {
            end(Outcome::refused, {"unsupported",
                                   "a worker doesn't know maps: it needs `jetway serve`, or the "
                                   "Python or JavaScript library, of 0.4.0 or later"});
        }
    };
    channel_ = std::make_unique<MapChannel>(
        client_.runtime().loop(), std::move(*stream),
        MapChannel::Events{on_hello, std::bind_front(&MapCall::on_message, this),
                           std::bind_front(&MapCall::on_content, this), [this] { on_closed({}); },
                           std::bind_front(&MapCall::on_closed, this)});
    base::Bytes headers;
    envelope::Packer(headers).map(1).text(map_header).text(std::to_string(backlog));
    const base::Bytes nil{0xc0};
    envelope::EnvelopeFields fields;
    fields.destination = service_;
    fields.headers = headers;
    fields.data = nil;
    fields.stream = dialler_->ticket();
    request_ = client_.ask(fields, client_.runtime().now() + std::chrono::minutes(10),
                           [this](const auto& answer) {
                               if (!answer) {
                                   end(Outcome::refused, answer.error());
                               }
                               return phase == Phase::waiting;
                           });
}

void MapCall::give(MapTask next, bool is_file, const std::string& suffix, const std::string& map) {
    const MapInput& input = task.emplace(std::move(next)).input;
    enter(Phase::working);
    MapMessage item{.form = MapMessage::Form::bytes,
                    .suffix = console::printable(suffix),
                    .attempt = 1 + task->failures.size() + task->losses,
                    .map = map,
                    .index = task->number,
                    .is_again = task->may_have_run};
    if (is_file) {
        auto file =
            std::make_unique<io::Descriptor>(::open(input.text.c_str(), O_RDONLY | O_CLOEXEC));
        struct stat found {};
        if (file->get() < 0 || ::fstat(file->get(), &found) != 0) {
            return on_closed({"unreadable", std::strerror(errno)});
        }
        // The worker needs only the extensions.
        const std::filesystem::path path(input.text);
        item.name = console::printable(path.stem().extension().string().substr(0, 8) +
                                       path.extension().string().substr(0, 32));
        item.size = static_cast<std::uint64_t>(found.st_size);
        channel_->send_file(std::move(file), item.size);
    } else if (console::is_utf8(input.text)) {
        item.form = MapMessage::Form::value;
        envelope::Packer(item.content).text(input.text);
    } else {
        item.content.assign(input.text.begin(), input.text.end());
    }
    channel_->send(item);
    channel_->end();
}

void MapCall::on_message(const MapMessage& message) {
    is_idle = is_idle || message.is_idle;
    has_started = has_started || message.has_started || message.form;
    form_ = message.form.value_or(form_);
    if (phase == Phase::waiting) {
        failure.host = message.host;
        enter(Phase::joined);
    }
    on_change_();
}

void MapCall::on_content(base::ByteView bytes, bool is_last) {
    constexpr std::size_t content_bytes_max = std::size_t{16} << 20U;
    if (phase != Phase::working || !task) {
        return;
    }
    const bool has_file = !task->input.output.empty();
    if (form_ != MapMessage::Form::bytes || !has_file) {
        content += base::as_text(bytes);
        if (content.size() > content_bytes_max) {
            return end(
                Outcome::failed,
                {"too-large", "a result of more than 16 MiB must be bytes, and needs --out"});
        }
        if (!is_last) {
            return;
        }
        const base::ByteView packed = base::as_bytes(content);
        if (form_ == MapMessage::Form::error) {
            const envelope::ErrorFields error = envelope::read_error(packed);
            if (const auto detail = client::FailureDetail::of(packed); !detail.host.empty()) {
                failure.detail = detail.text;
            }
            return end(Outcome::failed, {error.code, error.message});
        }
        if (form_ == MapMessage::Form::value) {
            if (const base::Result<void> showable = check_showable(packed); !showable) {
                return end(Outcome::failed, showable.error());
            }
            content = show_exactly(packed);
        }
        if (!has_file) {
            return end(Outcome::done, {});
        }
        bytes = base::as_bytes(content);
    }
    output_ = output_ ? output_ : std::make_shared<OutputFile>(task->input.output);
    if (const base::Result<void> written = output_->write(bytes); !written) {
        return end(Outcome::unwritable, written.error());
    }
    if (is_last) {
        enter(Phase::storing);
        storing_.emplace(
            client_.runtime().loop(), [output = output_] { return output->commit(); },
            [this](const base::Result<void>& stored) {
                stored ? end(Outcome::done, {}) : end(Outcome::unwritable, stored.error());
            });
    }
}

// An empty code is the worker's orderly end.
void MapCall::on_closed(const base::Error& why) {
    if (phase >= Phase::storing) {
        return;
    }
    if (why.code == "unreadable") {
        failure = {};
    }
    end(!task                                                ? Outcome::refused
        : why.code.empty()                                   ? Outcome::given_back
        : why.code == "unreadable" || why.code == "bad-data" ? Outcome::failed
                                                             : Outcome::lost,
        why);
}

void MapCall::enter(Phase next) {
    phase = next;
    since = client_.runtime().loop().now();
    on_change_();
}

void MapCall::end(Outcome how, base::Error why) {
    if (phase != Phase::over) {
        outcome = how;
        failure.error = std::move(why);
        enter(Phase::over);
    }
}

}  // namespace jetway::cli
