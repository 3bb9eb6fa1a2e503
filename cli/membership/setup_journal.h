// SetupJournal: lets `init` and `join` be run again after they were cut off, and makes them take turns.
//
//   lock() ──► begin() ──► the command writes its files, and starts the router ──► finish()
//
// From begin() to finish(), the folder of certificates has the file `unfinished-COMMAND`. It marks
// the other files as that command's work, and has a note for its next run.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "runtime/io/files/file_lock.h"

namespace jetway::cli {

class SetupJournal {
public:
    // `folder` is that of the certificates. Root acts as its owner, or as that of its parent.
    SetupJournal(const std::string& command, std::string folder);

    const std::string& folder() const { return folder_; }
    // True if the command has begun here, and not finished.
    bool is_unfinished() const;

    // Makes the folder, and waits until no other command works in it.
    base::Result<void> lock();
    // The note of the run that was cut off. It is known after lock().
    const std::optional<std::string>& earlier_note() const { return earlier_note_; }
    base::Result<void> begin(const std::string& note) const;
    // Undoes begin(), and removes the empty folders that were missing at first.
    void cancel() const;
    void finish() const;

private:
    std::string folder_;
    std::string path_;
    std::vector<std::string> new_folders_;  // the innermost first
    std::optional<std::string> earlier_note_;
    io::FileLock lock_;
};

}  // namespace jetway::cli
