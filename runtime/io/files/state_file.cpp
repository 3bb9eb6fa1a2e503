#include "runtime/io/files/state_file.h"

#include <optional>
#include <utility>

#include "runtime/io/loop/background.h"

namespace jetway::io {

StateFile::StateFile(Loop& loop, Options options, OnError on_error)
    : loop_(loop),
      options_(std::move(options)),
      on_error_(std::move(on_error)),
      folder_(folder_of(options_.path)),
      check_timer_(loop, [this] { write_if_needed(); }) {}

StateFile::~StateFile() {
    constexpr base::Duration write_timeout = std::chrono::seconds(1);
    after_this_write_.clear();
    after_next_write_.clear();
    if ((!writing_ || writing_->wait(write_timeout)) && dirty_) {
        writing_ = nullptr;
        write_if_needed();
        if (writing_) {
            writing_->wait(write_timeout);
        }
    }
}

void StateFile::save(std::string text) {
    text_ = std::move(text);
    dirty_ = true;
    write_if_needed();
}

void StateFile::when_written(OnWritten then) {
    if (dirty_) {
        after_next_write_.push_back(std::move(then));
        write_if_needed();
    } else if (writing_) {
        after_this_write_.push_back(std::move(then));
    } else {
        then({});
    }
}

base::Result<void> StateFile::flush(base::Duration write_timeout) {
    std::optional<base::Result<void>> outcome;
    when_written([&outcome](const base::Result<void>& written) { outcome = written; });
    while (!outcome && writing_ && writing_->wait(write_timeout)) {
        writing_->check();
    }
    return outcome ? *outcome : give_up_waiting();
}

base::Error StateFile::give_up_waiting() {
    base::Error why{"ETIMEDOUT", "the disk takes too long to write " + options_.path};
    for (std::vector<OnWritten>* waiting : {&after_this_write_, &after_next_write_}) {
        for (const OnWritten& then : std::exchange(*waiting, {})) {
            then(why);
        }
    }
    return why;
}

void StateFile::write_if_needed() {
    constexpr base::Duration wait_max = std::chrono::seconds(30);
    constexpr base::Duration check_interval = std::chrono::seconds(1);
    check_timer_.set_next_poll(check_interval);
    if (writing_ && loop_.now() >= writing_since_ + wait_max) {
        give_up_waiting();
    }
    if (writing_ || (!dirty_ && !watch_->is_missing())) {
        return;
    }
    dirty_ = false;
    writing_since_ = loop_.now();
    after_this_write_ = std::exchange(after_next_write_, {});
    const auto write = [folder = folder_, file = options_, text = text_, watch = watch_] {
        const base::Result<void> made =
            is_missing(file.path) ? folder.restore() : base::Result<void>();
        base::Result<void> written =
            made ? write_file(file.path, text, file.mode, file.durable) : made;
        watch->watch(file.path);
        return written;
    };
    if (options_.durable == Durable::no && !options_.uses_thread) {
        on_written(write());
        return;
    }
    writing_ = std::make_unique<Background<void>>(
        loop_, write, [this](const base::Result<void>& written) { on_written(written); });
}

void StateFile::on_written(const base::Result<void>& written) {
    constexpr base::Duration report_interval = std::chrono::minutes(1);
    writing_ = nullptr;
    const std::vector<OnWritten> waiting = std::exchange(after_this_write_, {});
    dirty_ = dirty_ || !written;
    if (written) {
        report_at_ = {};
    } else if (loop_.now() >= report_at_) {
        report_at_ = loop_.now() + report_interval;
        on_error_(written.error());
    }
    if (dirty_ && (written || !after_next_write_.empty())) {
        write_if_needed();
    }
    for (const OnWritten& then : waiting) {
        then(written);
    }
}

}  // namespace jetway::io
