#include "cli/apply/versions.h"

#include <algorithm>
#include <filesystem>

#include "cli/membership/machine_setup.h"
#include "envelope/digest.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

namespace {

constexpr std::size_t versions_max = 10;
constexpr const char* rollback_file = "/unfinished-rollback";

// `needed` are those that a rollback may ask for. They stay even if the clock was wrong.
void remove_old_versions(const std::string& folder, const std::vector<std::string>& needed) {
    namespace fs = std::filesystem;
    std::vector<std::pair<fs::file_time_type, fs::path>> others;
    std::error_code failed;
    for (fs::directory_iterator entry(folder, failed), end; !failed && entry != end;
         entry.increment(failed)) {
        const std::string hash = entry->path().stem();
        if (entry->path().extension() == ".yml" && hash.size() == needed.front().size() &&
            std::ranges::count(needed, hash) == 0) {
            others.emplace_back(entry->last_write_time(failed), entry->path());
        }
    }
    std::ranges::sort(others, std::greater<>());
    for (std::size_t i = versions_max - needed.size(); i < others.size(); ++i) {
        fs::remove(others[i].second, failed);
    }
}

}  // namespace

base::Result<io::FileLock> lock_versions(const std::string& ca_folder) {
    const AsOwnerOf owner(ca_folder);
    return io::lock_file(ca_folder + "/ca.key");
}

std::string version_path(const std::string& ca_folder, const std::string& sha256) {
    return ca_folder + "/mesh-versions/" + sha256 + ".yml";
}

base::Result<void> keep_version(const std::string& ca_folder,
                                const envelope::MeshDocument& present) {
    const AsOwnerOf owner(ca_folder);
    const std::string hash = envelope::sha256_hex(base::as_bytes(present.text));
    const std::string path = version_path(ca_folder, hash);
    remove_old_versions(io::folder_of(path), {hash, present.previous});
    const base::Result<void> made = io::make_folders(io::folder_of(path));
    return made ? io::write_file(path, present.text, 0644) : made;
}

base::Result<void> begin_rollback(const std::string& ca_folder,
                                  const envelope::MeshDocument& next) {
    const AsOwnerOf owner(ca_folder);
    return io::write_file(ca_folder + rollback_file, next.short_digest(), 0644);
}

bool is_unfinished_rollback(const std::string& ca_folder, const envelope::MeshDocument& present) {
    const AsOwnerOf owner(ca_folder);
    const std::string digest = present.short_digest();
    const auto noted = io::read_regular_file(ca_folder + rollback_file, digest.size());
    return noted && *noted == digest;
}

// It doesn't wait for the disk, because a command that was cut off during that wait would be undone
// by its next run. If the file comes back, the next rollback says that it changes nothing.
base::Result<void> finish_rollback(const std::string& ca_folder) {
    const AsOwnerOf owner(ca_folder);
    return io::remove_file(ca_folder + rollback_file, io::Durable::no);
}

}  // namespace jetway::cli
