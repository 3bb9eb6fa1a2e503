#include "runtime/io/state_file.h"

#include <utility>

#include "runtime/io/background.h"

namespace jetway::io {

StateFile::StateFile(Loop& loop, Options options, OnError on_error)
    : loop_(loop),
      options_(std::move(options)),
      on_error_(std::move(on_error)),
      folder_(folder_of(options_.path)),
      check_timer_(loop, [this] { write_if_needed(); }) {}

StateFile::~StateFile() {
    constexpr base::Duration write_timeout = std::chrono::seconds(1);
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

void StateFile::write_if_needed() {
    constexpr base::Duration check_interval = std::chrono::seconds(1);
    check_timer_.set(loop_.now() + check_interval);
    if (writing_ || (!dirty_ && !is_missing(options_.path))) {
        return;
    }
    dirty_ = false;
    const auto write = [folder = folder_, file = options_, text = text_] {
        const base::Result<void> made =
            is_missing(file.path) ? folder.restore() : base::Result<void>();
        return made ? write_file(file.path, text, file.mode, file.durable) : made;
    };
    if (options_.durable == Durable::no) {
        on_written(write());
        return;
    }
    writing_ = std::make_unique<Background<void>>(
        loop_, write, [this](const base::Result<void>& written) { on_written(written); });
}

void StateFile::on_written(const base::Result<void>& written) {
    constexpr base::Duration report_interval = std::chrono::minutes(1);
    writing_ = nullptr;
    if (written) {
        report_at_ = {};
        return;
    }
    dirty_ = true;
    if (loop_.now() >= report_at_) {
        report_at_ = loop_.now() + report_interval;
        on_error_(written.error());
    }
}

}  // namespace jetway::io
