#include "cli/map/file_jobs.h"

#include "cli/output.h"
#include "envelope/address.h"

namespace jetway::cli {

FileJobs::FileJobs(client::Client& client, ExecPool& pool, Options options)
    : options_(std::move(options)),
      worker_{.client = client,
              .loop = client.runtime().loop(),
              .pool = pool,
              .scratch = ScratchFolder(client.runtime().loop()),
              .has_paths = options_.has_paths,
              .on_change = [this] { timer_.set(worker_.loop.now()); },
              .start_next = [this] { worker_.is_stopping ? void() : start_jobs(); },
              .has_room_for = std::bind_front(&FileJobs::has_room_for, this)},
      slots_(options_.jobs),
      timer_(worker_.loop, [this] { review(); }) {
    client.on_direct_call(std::bind_front(&FileJobs::on_direct_call, this));
}

void FileJobs::add(std::uint64_t number, const envelope::EnvelopeView& request,
                   ExecPool::Job command) {
    std::erase_if(worker_.suspended_callers,
                  [this](const auto& one) { return one.second <= worker_.loop.now(); });
    FileJob& job = jobs_.emplace_back(worker_, number, request, std::move(command));
    if (job.is_item() && worker_.suspended_callers.contains(job.caller())) {
        job.break_off({"cancelled", "an earlier call of this map has brought no item"});
    }
    worker_.on_change();
}

// A machine gets a few such calls for each of its jobs here.
bool FileJobs::on_direct_call(const envelope::EnvelopeView& request) {
    constexpr int calls_for_each_job = 16;
    int room = 0;
    for (const FileJob& job : jobs_) {
        if (envelope::split_address(job.caller()).machine ==
            envelope::split_address(request.source).machine) {
            room += job.number() != 0 ? calls_for_each_job : -1;
        }
    }
    if (room <= 0 || envelope::find_header(request.headers, map_resume_header).empty()) {
        return false;
    }
    jobs_.emplace_back(worker_, 0, request, ExecPool::Job{});
    return true;
}

bool FileJobs::cancel(std::uint64_t number) {
    const auto found = std::ranges::find(jobs_, number, &FileJob::number);
    if (found != jobs_.end()) {
        found->cancel();
    }
    return found != jobs_.end();
}

void FileJobs::stop() {
    worker_.is_stopping = true;
    worker_.on_change();
}

int FileJobs::count(Phase first, Phase last) const {
    return static_cast<int>(std::ranges::count_if(jobs_, [=](const FileJob& job) {
        return job.phase() >= first && job.phase() <= last && job.is_active();
    }));
}

// Nothing waits for the room of a job whose caller is absent.
DiskBudget::State FileJobs::disk_state() const {
    DiskBudget::State state{.free_bytes = worker_.scratch.free_bytes(),
                            .slots = static_cast<std::size_t>(options_.jobs)};
    for (const FileJob& job : jobs_) {
        if (job.phase() >= Phase::receiving && job.phase() <= Phase::sending && job.is_active()) {
            state.jobs.push_back(job.disk_use());
        }
    }
    return state;
}

// Without `--files`, the number of slots is fixed, so the same item would return at once.
bool FileJobs::has_room_for(std::uint64_t input) const {
    return !options_.has_paths || worker_.budget.room_for(input, disk_state()) > 0;
}

int FileJobs::affordable_slots() const {
    const DiskBudget::State state = disk_state();
    return count(Phase::empty, Phase::sending) == 0
               ? options_.jobs
               : static_cast<int>(state.jobs.size() +
                                  worker_.budget.room_for(worker_.latest_input, state));
}

// Short commands need several inputs ahead, because a call takes round trips to begin. A slow upload
// adds up to two more, but only one if inputs are large: $TMPDIR need only have room for three.
int FileJobs::wanted_slots() const {
    constexpr base::Duration lead_time = std::chrono::milliseconds(500);
    constexpr std::int64_t ahead_max = 32;
    constexpr std::uint64_t small_input_bytes_max = std::uint64_t{16} << 20U;
    const std::int64_t for_upload_max = worker_.largest_input > small_input_bytes_max ? 1 : 2;
    const base::Duration run_time = worker_.run_time;
    const std::int64_t more =
        count(Phase::empty, Phase::sending) == 0 || run_time == base::Duration{}
            ? 0
            : lead_time / run_time +
                  std::min<std::int64_t>(for_upload_max,
                                         2 * (worker_.receive_time + lead_time) / run_time);
    const int ahead = options_.jobs + static_cast<int>(std::min(more * options_.jobs, ahead_max));
    // Outputs must not pile up before a slow line.
    return ahead + std::min(count(Phase::running, Phase::sending), options_.jobs + ahead);
}

void FileJobs::start_jobs() {
    int free = options_.jobs - count(Phase::running, Phase::running);
    for (const bool is_item : {false, true}) {  // a single call goes before the items of a map
        for (FileJob& job : jobs_) {
            if (free > 0 && job.is_item() == is_item && job.phase() == Phase::ready) {
                job.start();
                --free;
            }
        }
    }
    // A free slot is promised to one call only.
    free -= count(Phase::receiving, Phase::ready) +
            static_cast<int>(std::ranges::count_if(jobs_, &FileJob::is_promised_idle));
    for (FileJob& job : jobs_) {
        if (!job.is_promised_idle()) {
            job.introduce(free > 0 && job.has_slot());
            free -= job.is_promised_idle() ? 1 : 0;
        }
    }
}

void FileJobs::limit_kept_jobs() {
    const auto is_kept = [](const FileJob& job) {
        return !job.has_slot() && job.number() != 0 &&
               (job.phase() == Phase::receiving || job.phase() == Phase::sending);
    };
    if (std::ranges::count_if(jobs_, is_kept) > 256 + 4 * options_.jobs) {
        FileJob& oldest = *std::ranges::find_if(jobs_, is_kept);
        complain("too many items wait for absent callers: one of " + oldest.caller() +
                 " is dropped");
        oldest.break_off({"cancelled", "too many items are kept"});
    }
}

void FileJobs::review() {
    constexpr base::Duration review_interval = std::chrono::milliseconds(200);
    timer_.set(jobs_.empty() ? base::never : worker_.loop.now() + review_interval);
    for (FileJob& job : jobs_) {
        const auto resumes = [&job](FileJob& kept) { return kept.resume_with(job); };
        if (job.asks_to_resume() ? std::ranges::none_of(jobs_, resumes)
                                 : worker_.is_stopping && job.number() != 0) {
            job.give_back();
        }
        job.review();
    }
    std::erase_if(jobs_,
                  [](const FileJob& job) { return job.phase() == Phase::over && !job.has_slot(); });
    start_jobs();
    limit_kept_jobs();
    if (const int slots =
            options_.has_paths ? std::min(wanted_slots(), affordable_slots()) : slots_;
        std::exchange(slots_, slots) != slots) {
        worker_.client.set_concurrency(options_.service, slots);
    }
}

}  // namespace jetway::cli
