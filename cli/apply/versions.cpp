#include "cli/apply/versions.h"

#include <algorithm>
#include <iterator>
#include <sstream>

#include "base/written_by.h"
#include "cli/membership/machine_setup.h"
#include "envelope/digest.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

namespace {

constexpr std::size_t versions_max = 10;
constexpr const char* rollback_file = "/unfinished-rollback";

// Only listed versions are ever removed, because 0.2.0 has promised to keep all of its own.
base::Result<void> rotate_versions(const std::string& ca_folder, const std::string& newest) {
    constexpr std::size_t list_bytes_max = 65'536;
    const std::string path = ca_folder + "/mesh-versions.list";
    const base::Result<std::string> stored = io::read_regular_file(path, list_bytes_max);
    std::istringstream words(stored ? *stored : "");
    std::vector<std::string> hashes(std::istream_iterator<std::string>(words), {});
    std::erase_if(hashes, [](const std::string& word) { return !envelope::is_sha256_hex(word); });
    if (std::erase(hashes, newest) > 0 || io::is_missing(version_path(ca_folder, newest))) {
        hashes.push_back(newest);
    }
    std::string list = base::written_by_line;
    for (std::size_t i = 0; i < hashes.size(); ++i) {
        if (i + versions_max >= hashes.size() ||
            !io::remove_file(version_path(ca_folder, hashes[i]))) {
            list += hashes[i] + "\n";
        }
    }
    return io::write_file(path, list, 0644);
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
    base::Result<void> done = io::make_folders(io::folder_of(path));
    done = done ? rotate_versions(ca_folder, hash) : done;
    return done ? io::write_file(path, present.text, 0644) : done;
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
