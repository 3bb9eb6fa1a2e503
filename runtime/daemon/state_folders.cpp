#include "runtime/daemon/state_folders.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>

#include "envelope/digest.h"
#include "runtime/io/files/file.h"

namespace jetway::daemon {

namespace {

std::string absolute_path_in(const char* variable) {
    const char* value = std::getenv(variable);
    return value != nullptr && *value == '/' ? value : "";
}

std::string spare_folder_for(const std::string& wanted) {
    if (const std::string given = absolute_path_in("STATE_DIRECTORY"); !given.empty()) {
        return given.substr(0, given.find(':'));
    }
    std::string state_home = absolute_path_in("XDG_STATE_HOME");
    if (const std::string home = absolute_path_in("HOME"); state_home.empty() && !home.empty()) {
        state_home = home + "/.local/state";
    }
    // One user can run routers of several meshes.
    std::error_code ignored;
    const std::string path = std::filesystem::absolute(wanted, ignored).lexically_normal();
    return state_home.empty() ? std::string()
                              : state_home + "/jetway/" +
                                    std::to_string(envelope::first_of_sha256(base::as_bytes(path)));
}

}  // namespace

base::Result<void> check_writable(const std::string& folder) {
    std::error_code failed;
    std::filesystem::path nearest = std::filesystem::absolute(folder, failed);
    while (nearest.has_relative_path() && io::is_missing(nearest)) {
        nearest = nearest.parent_path();
    }
    // With the slash, a file gives ENOTDIR.
    if (::faccessat(AT_FDCWD, (nearest / "").c_str(), W_OK | X_OK, AT_EACCESS) != 0) {
        return base::Error{
            errno == ENOTDIR ? "ENOTDIR" : "unwritable",
            "can't write to " + folder + ": " + std::generic_category().message(errno)};
    }
    return {};
}

StateFolders::StateFolders(std::string wanted) : wanted_(std::move(wanted)) {
    if (wanted_.empty()) {
        return;
    }
    spare_ = spare_folder_for(wanted_);
    if (const base::Result<void> writable = check_writable(wanted_); !writable) {
        why_not_wanted_ = writable.error().detail;
        is_spare_chosen_ = !spare_.empty() && static_cast<bool>(check_writable(spare_));
    }
}

std::string StateFolders::path(const std::string& name) const {
    return wanted_.empty() ? std::string() : chosen() + "/" + name;
}

std::vector<std::string> StateFolders::existing(const std::string& name) const {
    std::vector<std::string> files;
    for (const std::string& folder : {wanted_, spare_}) {
        std::error_code ignored;
        const std::filesystem::path file = std::filesystem::path(folder) / name;
        if (!folder.empty() && std::filesystem::exists(file, ignored)) {
            files.push_back(file);
        }
    }
    std::error_code ignored;
    if (files.size() == 2 && std::filesystem::last_write_time(files[1], ignored) >
                                 std::filesystem::last_write_time(files[0], ignored)) {
        std::swap(files[0], files[1]);
    }
    return files;
}

StateFolders state_folders(const std::string& state, const std::string& deployment_folder) {
    return StateFolders(
        state.empty() ? "" : (std::filesystem::path(deployment_folder) / state).string());
}

}  // namespace jetway::daemon
