// StateFile: keeps a text in a file, for the next process. It tries again each second after a failed
// write, and writes the file anew if it was deleted. A durable file is written by a thread, so that
// the loop doesn't wait for the disk.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "runtime/io/files/deletion_watch.h"
#include "runtime/io/files/file.h"
#include "runtime/io/files/folder_rights.h"
#include "runtime/io/loop/timer.h"

namespace jetway::io {

template <typename T>
class Background;

class StateFile {
public:
    struct Options {
        std::string path;
        unsigned mode = 0600;
        Durable durable = Durable::no;
        bool uses_thread = false;  // also if the file is not durable
    };
    using OnError = std::function<void(const base::Error&)>;
    using OnWritten = std::function<void(const base::Result<void>&)>;

    // `on_error` is called at the first failure, and once a minute while it lasts.
    StateFile(Loop& loop, Options options, OnError on_error);
    // Tries a last time.
    ~StateFile();
    StateFile(const StateFile&) = delete;
    StateFile& operator=(const StateFile&) = delete;

    void save(std::string text);
    // Calls `then` when the text of the last save() is in the file, which may be at once. It gets an
    // error if the next attempt fails or hangs. The destructor doesn't call it.
    void when_written(OnWritten then);
    // The same, but it blocks for at most two writes. Nobody is left waiting afterwards.
    base::Result<void> flush(base::Duration write_timeout);

private:
    base::Error give_up_waiting();
    void write_if_needed();
    void on_written(const base::Result<void>& written);

    Loop& loop_;
    Options options_;
    OnError on_error_;
    FolderRights folder_;
    std::shared_ptr<DeletionWatch> watch_ =
        std::make_shared<DeletionWatch>();  // the writer has it while it runs
    std::string text_;
    bool dirty_ = false;
    base::Instant report_at_{};
    std::unique_ptr<Background<void>> writing_;
    base::Instant writing_since_{};
    std::vector<OnWritten> after_this_write_;
    std::vector<OnWritten> after_next_write_;
    Timer check_timer_;
};

}  // namespace jetway::io
