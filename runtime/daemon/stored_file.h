// StoredFile: one file of a router's state. It loads what an earlier router has left, and saves
// changes without blocking the loop. It reports its own failures.
//
// The file is made when there is something to keep. One that can't be read or understood is renamed,
// never overwritten. StateFolders says where the files are, and their formats belong to the callers.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "runtime/daemon/carriers.h"
#include "runtime/io/files/state_file.h"

namespace jetway::daemon {

class StoredFile {
public:
    struct Options {
        const char* failure_event;  // reported when saving fails
        unsigned mode = 0600;
        io::Durable durable = io::Durable::yes;
        bool uses_thread = false;  // see io::StateFile
    };

    // `carriers` is borrowed.
    StoredFile(Carriers& carriers, Options options) : carriers_(carriers), options_(options) {}

    // Returns true if the path is new. With an empty one, nothing is saved.
    bool set_path(const std::string& path);
    const std::string& path() const { return path_; }

    // Reads the content from `from`, which is path() or a copy in another folder.
    std::optional<std::string> load(const std::string& from);
    // `salvage` gets what is still good from a text that `parse` refuses.
    template <typename T>
    std::optional<T> load(const std::string& from, base::Result<T> (*parse)(std::string_view),
                          T (*salvage)(std::string_view)) {
        const std::optional<std::string> text = load(from);
        if (!text) {
            return std::nullopt;
        }
        base::Result<T> content = parse(*text);
        if (!content) {
            set_aside(from, content.error());
            return salvage(*text);
        }
        return std::move(*content);
    }

    // An empty state only replaces an earlier one.
    void save(std::string text, bool is_empty = false);
    // See io::StateFile.
    void when_written(io::StateFile::OnWritten then);
    base::Result<void> flush();

    // The name under which a damaged file is kept.
    static std::string damaged_path(const std::string& path);

private:
    void make_writer();
    bool is_own(const std::string& path) const;
    void set_aside(const std::string& path, const base::Error& why);

    Carriers& carriers_;
    Options options_;
    std::string path_;
    std::optional<std::string> text_;  // of path(), as it was last read or saved
    bool has_copy_ = false;            // in another folder, where the next start would read it
    std::unique_ptr<io::StateFile> writer_;
};

}  // namespace jetway::daemon
