#include "cli/map/file_jobs.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cstring>
#include <filesystem>

#include "cli/calls/payload.h"
#include "cli/output.h"
#include "envelope/call_id.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

namespace {

constexpr std::size_t item_value_bytes_max = std::size_t{15} << 20U;

// The extension of a caller's name, such as `.mov` or `.tar.gz`, if it has only letters and digits.
std::string safe_extension(std::string_view name) {
    std::size_t begin = name.size();
    for (const std::size_t size_max : {16U, 4U}) {
        const std::size_t dot = name.substr(0, begin).rfind('.');
        const std::string_view part = name.substr(dot + 1, begin - dot - 1);
        if (dot == std::string_view::npos || part.empty() || part.size() > size_max ||
            !std::ranges::all_of(part, [](unsigned char c) { return std::isalnum(c) != 0; })) {
            break;
        }
        begin = dot;
    }
    return std::string(name.substr(begin));
}

base::Error given_back() {
    return {"cancelled", "the item has not started"};
}

}  // namespace

FileJobs::FileJobs(client::Client& client, ExecPool& pool, Options options)
    : client_(client),
      loop_(client.runtime().loop()),
      pool_(pool),
      options_(std::move(options)),
      scratch_(loop_),
      slots_(options_.jobs),
      timer_(loop_, [this] { review(); }) {}

void FileJobs::add(std::uint64_t number, const envelope::EnvelopeView& request,
                   ExecPool::Job command) {
    Job& job = jobs_[number];
    job.number = number;
    job.command = std::move(command);
    job.is_streamed = !request.stream.empty();
    job.is_item = job.is_streamed && !envelope::find_header(request.headers, map_header).empty();
    if (!job.is_streamed) {
        open_input(job, {});
        return on_content(job, std::exchange(job.command.input, {}), true);
    }
    client::RouterAccess access = client_.access();
    access.options.timeout = std::chrono::seconds(30);
    job.dialler = std::make_unique<client::ServiceDialler>(
        loop_, std::move(access.router), std::move(access.options), std::string(request.stream),
        [this, &job](auto stream) { on_dialled(job, std::move(stream)); });
}

void FileJobs::on_dialled(Job& job, base::Result<std::unique_ptr<io::Stream>> stream) {
    if (!stream) {
        return break_off(job, stream.error());
    }
    MapChannel::Events events{
        .on_content = [this, &job](base::ByteView bytes,
                                   bool is_last) { on_content(job, bytes, is_last); },
        .on_end = [this, &job] { on_end(job); },
        .on_closed =
            [this, &job](const base::Error& why) {
                break_off(job, {"cancelled", "the stream broke: " + why.detail});
            }};
    if (job.is_item) {
        events.on_message = [this, &job](const MapMessage& item) { open_input(job, item); };
    }
    job.channel = std::make_unique<MapChannel>(loop_, std::move(*stream), std::move(events));
    job.channel->greet(job.is_item ? client_.address() : "");
    if (job.is_item) {
        job.has_said_idle = count(Phase::receiving, Phase::running) < options_.jobs;
        job.channel->send(
            {.host = io::host_name(), .worker = client_.address(), .is_idle = job.has_said_idle});
        timer_.set(loop_.now());
    } else {
        open_input(job, {});
        on_content(job, std::exchange(job.command.input, {}), false);
    }
}

void FileJobs::open_input(Job& job, const MapMessage& item) {
    if (job.phase != Phase::empty) {
        return;
    }
    const base::Result<std::string> folder = scratch_.make(std::to_string(job.number));
    if (!folder) {
        return fail(job, {"failed", folder.error().detail});
    }
    job.folder = *folder;
    job.input_path = *folder + "/in" + safe_extension(item.name);
    job.output_path =
        *folder + "/out" + safe_extension(item.suffix.empty() ? item.name : item.suffix);
    job.input = std::make_unique<io::Descriptor>(
        ::open(job.input_path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (job.input->get() < 0) {
        return fail(job, {"failed", "can't make " + job.input_path + ": " + std::strerror(errno)});
    }
    if (item.form == MapMessage::Form::value) {
        job.value.emplace();
    }
    if (job.is_item) {
        const auto set = [&job](const char* name, const std::string& value) {
            std::erase_if(job.command.environment,
                          [name](const auto& one) { return one.first == name; });
            job.command.environment.emplace_back(name, value);
        };
        const std::string id = "map-" + item.map + "-" + std::to_string(item.index);
        set("JETWAY_ATTEMPT", std::to_string(item.attempt));
        set("JETWAY_DUPLICATE", item.is_again || item.attempt > 1 ? "1" : "0");
        set("JETWAY_CALL_ID", !item.map.empty() && envelope::is_call_id(id) ? id : "");
    }
    enter(job, Phase::receiving);
}

void FileJobs::on_content(Job& job, base::ByteView bytes, bool is_last) {
    if (job.phase != Phase::receiving) {
        return;
    }
    std::string text;
    if (job.value) {
        base::append(*job.value, bytes);
        if (job.value->size() > item_value_bytes_max || (is_last && !check_showable(*job.value))) {
            return fail(job, {"bad-data",
                              "a command takes bytes, or a text or JSON value of up to 15 MiB"});
        }
        text = is_last ? show_exactly(*job.value) : "";
        bytes = base::as_bytes(text);
    }
    if (const base::Result<void> written = write_whole(job.input->get(), bytes); !written) {
        return fail(job, {"failed", "the worker can't write " + job.input_path + ": " +
                                        written.error().detail});
    }
    if (is_last) {
        job.input.reset();
        receive_time_ = loop_.now() - job.since;
        enter(job, Phase::ready);
    }
}

void FileJobs::on_end(Job& job) {
    if (job.phase == Phase::sending && job.channel->has_sent_all()) {
        enter(job, Phase::over);
    } else if (job.phase < Phase::ready) {
        job.is_item ? fail(job, given_back()) : on_content(job, {}, true);
    }
}

void FileJobs::break_off(Job& job, const base::Error& why) {
    job.is_broken = true;
    if (job.phase == Phase::running) {
        return pool_.cancel(job.number, why);
    }
    if (job.phase < Phase::running) {
        job.failure = why;
    }
    enter(job, Phase::over);
}

bool FileJobs::cancel(std::uint64_t number) {
    const auto found = jobs_.find(number);
    if (found != jobs_.end()) {
        found->second.dialler.reset();
        break_off(found->second, {"cancelled", "the caller has cancelled"});
    }
    return found != jobs_.end();
}

void FileJobs::stop() {
    is_stopping_ = true;
    timer_.set(loop_.now());
}

void FileJobs::start(Job& job) {
    const bool has_paths = options_.has_paths;
    const io::Descriptor input(
        ::open(has_paths ? "/dev/null" : job.input_path.c_str(), O_RDONLY | O_CLOEXEC));
    const io::Descriptor output(
        has_paths ? ::fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 3)
                  : ::open(job.output_path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    if (input.get() < 0 || output.get() < 0) {
        return fail(job, {"failed",
                          "the worker can't open its files: " + std::string(std::strerror(errno))});
    }
    if (has_paths) {
        job.command.environment.emplace_back("JETWAY_IN", job.input_path);
        job.command.environment.emplace_back("JETWAY_OUT", job.output_path);
    }
    if (job.is_item) {
        job.channel->send({.has_started = true});
    }
    enter(job, Phase::running);
    pool_.start(
        job.number,
        {.input = {},
         .environment = std::move(job.command.environment),
         .on_done = [this, &job](const base::Result<base::Bytes>& result) { on_exit(job, result); },
         .deadline = job.command.deadline,
         .input_socket = input.get(),
         .output_socket = output.get()});
}

void FileJobs::on_exit(Job& job, const base::Result<base::Bytes>& result) {
    auto output = std::make_unique<io::Descriptor>(
        ::open(job.output_path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
    struct stat found {};
    if (!result || ::fstat(output->get(), &found) != 0 || !S_ISREG(found.st_mode)) {
        run_time_ = {};
        return fail(
            job, result ? base::Error{"failed", "the command has not written the file $JETWAY_OUT"}
                        : result.error());
    }
    run_time_ = std::max<base::Duration>(
        {loop_.now() - job.since, run_time_ * 7 / 8, std::chrono::milliseconds(1)});
    if (!job.is_streamed) {
        const base::Result<std::string> content =
            io::read_file(job.output_path, item_value_bytes_max);
        if (!content) {
            return fail(job, {"failed",
                              "the command wrote more than an answer can hold: use `jetway map`"});
        }
        job.command.on_done(base::Bytes(content->begin(), content->end()));
        return enter(job, Phase::over);
    }
    const auto size = static_cast<std::uint64_t>(found.st_size);
    if (job.is_item) {
        job.channel->send({.form = MapMessage::Form::bytes, .size = size});
    }
    job.channel->send_file(std::move(output), size);
    job.channel->end();
    enter(job, job.is_broken ? Phase::over : Phase::sending);
}

// An item that ends without a result goes to another worker.
void FileJobs::fail(Job& job, const base::Error& why) {
    const bool is_given_back =
        job.is_item && (why.code == "cancelled" || why.cause.code == base::cause::given_up);
    if (!is_given_back) {
        job.command.on_done(why);
    }
    if (!job.is_streamed) {
        return enter(job, Phase::over);
    }
    job.failure = why;
    if (job.is_broken) {
        return enter(job, Phase::over);  // without an orderly end, the caller counts a loss
    }
    if (job.is_item && !is_given_back) {
        job.channel->send({.form = MapMessage::Form::error,
                           .content = client::pack_failure(
                               why, job.phase == Phase::running
                                        ? pool_.detail()
                                        : client::FailureDetail{.host = io::host_name()})});
    }
    job.channel->end(job.is_item ? std::nullopt : job.failure);
    enter(job, Phase::sending);
}

void FileJobs::enter(Job& job, Phase phase) {
    job.phase = phase;
    job.since = loop_.now();
    if (std::error_code ignored; phase >= Phase::sending && !job.folder.empty()) {
        job.input.reset();
        std::filesystem::remove_all(std::exchange(job.folder, {}), ignored);
    }
    timer_.set(loop_.now());
}

int FileJobs::count(Phase first, Phase last) const {
    return static_cast<int>(std::ranges::count_if(jobs_, [=](const auto& one) {
        return one.second.phase >= first && one.second.phase <= last;
    }));
}

// Short commands need several inputs ahead, because a call takes round trips to begin.
int FileJobs::wanted_slots() const {
    constexpr base::Duration lead_time = std::chrono::milliseconds(500);
    constexpr std::int64_t ahead_max = 32;
    const std::int64_t more = jobs_.empty() || run_time_ == base::Duration{}
                                  ? 0
                                  : lead_time / run_time_ + (2 * receive_time_ > run_time_ ? 1 : 0);
    const int ahead = options_.jobs + static_cast<int>(std::min(more * options_.jobs, ahead_max));
    // Outputs must not pile up before a slow line.
    return ahead + std::min(count(Phase::running, Phase::sending), options_.jobs + ahead);
}

void FileJobs::review() {
    std::erase_if(jobs_, [this](const auto& one) {
        const Job& job = one.second;
        if (job.phase == Phase::over && (job.is_streamed || job.failure)) {
            client_.answer(job.number, job.failure ? *job.failure : base::Result(base::ByteView()));
        }
        return job.phase == Phase::over;
    });
    for (const bool is_item : {false, true}) {  // a single call goes before the items of a map
        for (auto& [number, job] : jobs_) {
            if (job.is_item != is_item || job.phase > Phase::ready) {
                continue;
            }
            if (is_item && job.channel && is_stopping_) {
                fail(job, given_back());
            } else if (job.phase == Phase::ready &&
                       count(Phase::running, Phase::running) < options_.jobs) {
                start(job);
            }
        }
    }
    const bool is_idle = count(Phase::receiving, Phase::running) < options_.jobs;
    for (auto& [number, job] : jobs_) {
        if (is_idle && job.phase == Phase::empty && job.channel &&
            !std::exchange(job.has_said_idle, true)) {
            job.channel->send({.is_idle = true});
        }
    }
    if (const int slots = wanted_slots();
        options_.has_paths && std::exchange(slots_, slots) != slots) {
        client_.set_concurrency(options_.service, slots);
    }
}

}  // namespace jetway::cli
