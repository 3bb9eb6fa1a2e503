#include "runtime/daemon/certificates/folder_recovery.h"

#include "base/units.h"
#include "protocols/enrollment/shares.h"
#include "runtime/io/files/file.h"

namespace jetway::daemon {

namespace {

constexpr std::size_t recovery_bytes_max = std::size_t{48} << 20U;

base::Result<void> recover_invitation(const CaFolder& folder, const std::string& name,
                                      const std::string& text) {
    const auto theirs = enrollment::parse_invitation(text);
    const auto own = folder.invitation_of(name.substr(invitations_prefix.size()));
    if (!theirs || (!own && own.error().code != "forbidden")) {
        return {};
    }
    const enrollment::Invitation next =
        enrollment::recovered_at_issuer(own ? std::optional(*own) : std::nullopt, *theirs);
    const std::string draft = name + ".recovered";
    const base::Result<void> written =
        write_if_changed(folder, draft, enrollment::invitation_text(next));
    std::error_code failed;
    if (written && next.is_restored) {  // CaFolder tells that from the file's time
        const auto time = std::filesystem::last_write_time(folder.path("ca.key"), failed);
        if (!failed) {
            std::filesystem::last_write_time(folder.path(draft), time, failed);
        }
    }
    if (failed) {
        return base::Error{"EIO", "can't date " + folder.path(draft) + ": " + failed.message()};
    }
    return written ? io::rename_file(folder.path(draft), folder.path(name)) : written;
}

// The issuer may have worked since its restore, so the standby's file isn't always the newer one.
base::Result<void> recover_file(const CaFolder& folder, const std::string& name,
                                const std::string& text) {
    if (!is_copied(name) || name == "ca.key" || name == "ca.pem" || has_text(folder, name, text)) {
        return {};
    }
    if (name.starts_with(invitations_prefix)) {
        return recover_invitation(folder, name, text);
    }
    if (io::is_missing(folder.path(name)) || name == "mesh-versions.list") {
        return write_if_changed(folder, name, text);
    }
    const auto theirs = io::parse_certificate(text);
    const auto own = theirs ? io::read_certificate(folder.path(name)) : theirs.error();
    if (!own) {
        return {};
    }
    if (!name.ends_with(".pem")) {
        return theirs->not_after > own->not_after ? write_if_changed(folder, name, text)
                                                  : base::Result<void>();
    }
    const std::string machine = std::filesystem::path(name).stem();
    const bool is_newer = std::pair(theirs->not_before, theirs->not_after) >
                          std::pair(own->not_before, own->not_after);
    const bool fits_key = theirs->key == own->key || io::is_missing(folder.path(machine + ".key"));
    return is_newer && fits_key ? folder.store_certificate(machine, text) : base::Result<void>();
}

}  // namespace

std::uint64_t generation_of(const CaFolder& folder) {
    const std::vector<std::string> words = folder.words_of("generation");
    const base::Result<std::uint64_t> count = base::parse_count(words.empty() ? "" : words.front());
    return count ? *count : 0;
}

base::Result<void> store_generation(const CaFolder& folder, std::uint64_t generation) {
    return write_if_changed(folder, "generation", std::to_string(generation));
}

base::Result<FileTexts> with_whole_copy(const CaFolder& copy, FileTexts files) {
    std::size_t bytes = 0;
    for (const std::string& name : copied_files(copy)) {
        const base::Result<std::string> text = read_copied(copy, name);
        if (!text) {
            return text.error();
        }
        bytes += text->size();
        if (name != "ca.key" &&
            (bytes <= recovery_bytes_max || !name.starts_with("mesh-versions/"))) {
            files.try_emplace(name, *text);
        }
    }
    return files;
}

// The generation comes last, so that a crash repeats the recovery.
base::Result<void> recover_folder(const CaFolder& folder, const FileTexts& files,
                                  std::uint64_t generation) {
    base::Result<void> done;
    for (const auto& [name, text] : files) {
        done = done ? recover_file(folder, name, text) : done;
    }
    return done ? store_generation(folder, generation) : done;
}

}  // namespace jetway::daemon
