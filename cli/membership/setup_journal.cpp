#include "cli/membership/setup_journal.h"

#include <unistd.h>

#include "cli/membership/machine_setup.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

SetupJournal::SetupJournal(const std::string& command, std::string folder)
    : folder_(std::move(folder)), path_(folder_ + "/unfinished-" + command) {
    for (std::string at = folder_; io::is_missing(at) && at != io::folder_of(at);
         at = io::folder_of(at)) {
        new_folders_.push_back(at);
    }
}

bool SetupJournal::is_unfinished() const {
    return ::access(path_.c_str(), F_OK) == 0;
}

base::Result<void> SetupJournal::lock() {
    constexpr std::size_t note_bytes_max = 65'536;
    const AsOwnerOf owner(io::is_missing(folder_) ? io::folder_of(folder_) : folder_);
    const base::Result<void> made = io::make_private_folder(folder_);
    base::Result<io::FileLock> taken = made ? io::lock_file(folder_) : made.error();
    if (!taken) {
        return taken.error();
    }
    lock_ = std::move(*taken);
    if (is_unfinished()) {
        const base::Result<std::string> note = io::read_regular_file(path_, note_bytes_max);
        if (!note) {
            return note.error();
        }
        earlier_note_ = *note;
    }
    return {};
}

base::Result<void> SetupJournal::begin(const std::string& note) const {
    const AsOwnerOf owner(folder_);
    return io::write_file(path_, note, 0600);
}

void SetupJournal::cancel() const {
    if (earlier_note_) {
        static_cast<void>(begin(*earlier_note_));
        return;
    }
    finish();
    for (const std::string& folder : new_folders_) {
        static_cast<void>(::rmdir(folder.c_str()));
    }
}

// This is the command's last step, and doesn't wait for the disk. If the file stays or comes back,
// it only allows another run.
void SetupJournal::finish() const {
    const AsOwnerOf owner(folder_);
    static_cast<void>(io::remove_file(path_, io::Durable::no));
}

}  // namespace jetway::cli
