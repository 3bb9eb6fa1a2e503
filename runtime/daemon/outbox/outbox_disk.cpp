#include "runtime/daemon/outbox/outbox_disk.h"

#include <sys/eventfd.h>

#include <condition_variable>
#include <mutex>
#include <thread>

#include "runtime/daemon/outbox/outbox_file.h"
#include "runtime/daemon/outbox/salvage.h"
#include "runtime/daemon/state_folders.h"
#include "runtime/io/files/file.h"
#include "runtime/io/loop/descriptor.h"

namespace jetway::daemon {

using router::outbox::DiskJob;
using router::outbox::DiskResult;

// The thread owns it, too, because the router may end while the disk hangs.
class OutboxDisk::Worker {
public:
    explicit Worker(std::string path) : path_(std::move(path)) {}

    int signal() const { return signal_.get(); }

    void post(DiskJob job) {
        {
            const std::lock_guard lock(mutex_);
            job_ = std::move(job);
        }
        changed_.notify_all();
    }
    std::optional<DiskResult> take_result() {
        eventfd_t count = 0;
        ::eventfd_read(signal_.get(), &count);
        const std::lock_guard lock(mutex_);
        return std::exchange(result_, std::nullopt);
    }
    void stop(base::Duration patience) {
        std::unique_lock lock(mutex_);
        is_stopping_ = true;
        changed_.notify_all();
        changed_.wait_for(lock, patience, [this] { return has_ended_; });
    }

    void run() {
        constexpr std::chrono::milliseconds idle_time(2'000);
        constexpr std::chrono::milliseconds tidy_interval(50);
        const auto has_news = [this] { return job_ || is_stopping_; };
        std::optional<std::chrono::milliseconds> tidy_in;
        std::unique_lock lock(mutex_);
        while (!is_stopping_ || job_) {
            tidy_in ? void(changed_.wait_for(lock, *tidy_in, has_news))
                    : changed_.wait(lock, has_news);
            const std::optional<DiskJob> job = std::exchange(job_, std::nullopt);
            lock.unlock();
            std::optional<DiskResult> result = job ? std::optional(carry_out(*job)) : std::nullopt;
            tidy_in = job                      ? std::optional(idle_time)
                      : file_ && file_->tidy() ? std::optional(tidy_interval)
                                               : std::nullopt;
            lock.lock();
            if (result) {
                result_ = std::move(result);
                lock.unlock();
                ::eventfd_write(signal_.get(), 1);
                if (file_) {
                    file_->shorten_log();
                }
                lock.lock();
            }
        }
        lock.unlock();
        file_.reset();
        lock.lock();
        has_ended_ = true;
        changed_.notify_all();
    }

private:
    base::Result<void> open() {
        if (!why_damaged_.empty()) {
            file_.reset();
            if (base::Result<void> saved = salvage_outbox(path_, why_damaged_); !saved) {
                return saved;
            }
            why_damaged_.clear();
        }
        auto opened = file_ ? std::move(file_) : OutboxFile::open(path_);
        if (!opened) {
            return opened.error();
        }
        file_ = std::move(*opened);
        return {};
    }

    base::Result<void> try_job(const DiskJob& job, DiskResult& result) {
        base::Result<void> done = open();
        if (done && job.has_changes()) {
            done = file_->commit(job.erases, job.puts);
        }
        std::size_t bytes = 0;
        for (auto read = job.reads.begin();
             done && read != job.reads.end() && bytes < DiskJob::read_bytes_max; ++read) {
            auto rows = file_->read(*read);
            if (!rows) {
                return rows.error();
            }
            for (const router::outbox::Row& row : *rows) {
                bytes += row.value.size();
            }
            result.rows.push_back(std::move(*rows));
        }
        return done;
    }

    DiskResult carry_out(const DiskJob& job) {
        why_damaged_ = job.why_damaged.empty() ? why_damaged_ : path_ + ": " + job.why_damaged;
        DiskResult result;
        if (const base::Result<void> done = try_job(job, result); done) {
            result.room = file_->room();
        } else {
            result.error = done.error().detail;
            why_damaged_ = done.error().code == "damaged" ? result.error : why_damaged_;
            file_.reset();
        }
        result.wall_ms = io::wall_clock_ms();
        return result;
    }

    std::string path_;
    io::Descriptor signal_{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
    std::unique_ptr<OutboxFile> file_;  // only the thread uses these two
    std::string why_damaged_;

    std::mutex mutex_;
    std::condition_variable changed_;
    std::optional<DiskJob> job_;
    std::optional<DiskResult> result_;
    bool is_stopping_ = false;
    bool has_ended_ = false;
};

OutboxDisk::OutboxDisk(Carriers& carriers)
    : carriers_(carriers), timer_(carriers.loop(), [this] {
          finish();
          carriers_.turn();
      }) {}

OutboxDisk::~OutboxDisk() {
    if (worker_) {
        worker_->stop(std::chrono::seconds(2));
    }
}

void OutboxDisk::open(const config::MachineConfig& machine, const std::string& folder,
                      const std::string& own_folder) {
    const std::string name = machine.name + ".outbox";
    const StateFolders state = machine.state.empty() && !own_folder.empty()
                                   ? StateFolders(own_folder)
                                   : state_folders(machine, folder);
    std::vector<std::string> paths = state.existing(name);
    std::ranges::copy(StateFolders(machine.default_state).existing(name),
                      std::back_inserter(paths));
    path_ = paths.empty() ? state.path(name) : paths.front();
    if (!path_.empty()) {
        carriers_.router().outbox(carriers_.loop().now()).open();
    }
}

base::Result<void> OutboxDisk::start_thread() {
    auto worker = std::make_shared<Worker>(path_);
    auto watch = io::Readable::watch(carriers_.loop(), worker->signal(), [this] { finish(); });
    if (!watch) {
        return watch.error();
    }
    try {
        std::thread([worker] { worker->run(); }).detach();
    } catch (const std::system_error& error) {
        return base::Error{"EAGAIN", std::string("can't start a thread: ") + error.what()};
    }
    worker_ = std::move(worker);
    watch_ = std::move(*watch);
    watch_->start();
    return {};
}

void OutboxDisk::start(DiskJob job) {
    if (!worker_ && !job.has_changes() && io::is_missing(path_)) {
        return finish_soon({.rows = decltype(DiskResult::rows)(job.reads.size()),
                            .room = OutboxFile::room_at(path_),
                            .wall_ms = io::wall_clock_ms()});
    }
    if (const base::Result<void> started = worker_ ? base::Result<void>() : start_thread();
        !started) {
        return finish_soon({.error = started.error().detail});
    }
    worker_->post(std::move(job));
}

void OutboxDisk::finish_soon(DiskResult result) {
    own_result_ = std::move(result);
    timer_.set(carriers_.loop().now());
}

void OutboxDisk::finish() {
    if (auto result =
            own_result_ ? std::exchange(own_result_, std::nullopt) : worker_->take_result()) {
        const base::Instant now = carriers_.loop().now();
        carriers_.router().outbox(now).on_result(std::move(*result), now);
    }
}

}  // namespace jetway::daemon
