#include "runtime/daemon/certificates/copied_files.h"

#include "envelope/address.h"
#include "envelope/digest.h"
#include "runtime/io/files/file.h"

namespace jetway::daemon {

namespace {
constexpr std::size_t copied_file_bytes_max = std::size_t{4} << 20U;
}  // namespace

bool is_copied(const std::filesystem::path& file) {
    const std::string name = file.filename();
    const std::string folder = file.parent_path();
    if (folder.empty()) {
        return name == "ca.key" || name == "outlasting.crt" || name == "mesh-versions.list" ||
               name.ends_with(".pem");
    }
    return (folder == "invitations" && envelope::is_sha256_hex(name)) ||
           (folder == "mesh-versions" && name.ends_with(".yml")) ||
           (folder == "addresses" && envelope::valid_name(name));
}

std::vector<std::string> copied_files(const CaFolder& folder) {
    std::vector<std::string> names;
    for (const char* inner : {"", "invitations/", "addresses/", "mesh-versions/"}) {
        for (const std::filesystem::path& file : files_in(folder.path(inner))) {
            if (std::string name = inner + file.filename().string(); is_copied(name)) {
                names.push_back(std::move(name));
            }
        }
    }
    return names;
}

base::Result<std::string> read_copied(const CaFolder& folder, const std::string& name) {
    return io::read_regular_file(folder.path(name), copied_file_bytes_max);
}

bool has_text(const CaFolder& folder, const std::string& name, const std::string& text) {
    const base::Result<std::string> present = read_copied(folder, name);
    return present && *present == text;
}

base::Result<void> write_if_changed(const CaFolder& folder, const std::string& name,
                                    const std::string& text) {
    if (has_text(folder, name, text)) {
        return {};
    }
    const bool is_secret = name == "ca.key" || name.starts_with(invitations_prefix);
    const base::Result<void> made = io::make_folders(io::folder_of(folder.path(name)));
    return made ? io::write_file(folder.path(name), text, is_secret ? 0600 : 0644) : made;
}

}  // namespace jetway::daemon
