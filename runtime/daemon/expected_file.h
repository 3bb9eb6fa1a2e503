// ExpectedFile: keeps the names that the next router lets envelopes wait for, also if this one is killed.
//
// The file has one name in each line. A long one isn't rewritten for each change: a second file then
// lists the names that have come since, and those that have gone, behind a `!`.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "runtime/daemon/stored_file.h"

namespace jetway::daemon {

class ExpectedFile {
public:
    ExpectedFile(Carriers& carriers, const std::string& path, bool uses_thread);

    static std::vector<std::string> load(const std::string& path);
    void save_all();
    void save_changes();

private:
    Carriers& carriers_;
    StoredFile names_file_;
    StoredFile changes_file_;
    std::size_t saved_names_ = 0;
    bool has_passing_names_ = false;       // they are expected only for a few seconds
    std::map<std::string, bool> changes_;  // true if the name is expected
};

}  // namespace jetway::daemon
