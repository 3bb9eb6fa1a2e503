#include "runtime/daemon/state_folders.h"

#include <fcntl.h>
#include <pwd.h>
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

std::string state_directory() {
    const std::string given = absolute_path_in("STATE_DIRECTORY");
    return given.substr(0, given.find(':'));
}

// One user can run routers of several meshes.
std::string folder_for(const std::string& path) {
    std::error_code ignored;
    const std::string whole = std::filesystem::absolute(path, ignored).lexically_normal();
    const std::string home = state_home();
    return home.empty()
               ? home
               : home + "/" + std::to_string(envelope::first_of_sha256(base::as_bytes(whole)));
}

}  // namespace

std::string state_home() {
    if (std::string given = state_directory(); !given.empty()) {
        return given;
    }
    if (const std::string given = absolute_path_in("XDG_STATE_HOME"); !given.empty()) {
        return given + "/jetway";
    }
    std::string home = absolute_path_in("HOME");
    if (const passwd* user = home.empty() ? ::getpwuid(::geteuid()) : nullptr) {
        home = user->pw_dir;  // systemd gives root's services no HOME
    }
    return home.empty() ? home : home + "/.local/state/jetway";
}

std::string default_state(const std::string& path, const std::string& machine) {
    const std::string folder = path.empty() ? path : folder_for(path);
    return folder.empty() ? folder : folder + "/" + machine;
}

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
    spare_ = state_directory().empty() ? folder_for(wanted_) : state_directory();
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

StateFolders state_folders(const config::MachineConfig& machine,
                           const std::string& deployment_folder) {
    return StateFolders(machine.state.empty()
                            ? machine.default_state
                            : (std::filesystem::path(deployment_folder) / machine.state).string());
}

}  // namespace jetway::daemon
