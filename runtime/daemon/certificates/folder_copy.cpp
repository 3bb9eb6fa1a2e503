#include "runtime/daemon/certificates/folder_copy.h"

#include <sys/stat.h>

#include <nlohmann/json.hpp>

#include "base/hex.h"
#include "base/units.h"
#include "config/state_files.h"
#include "envelope/digest.h"
#include "protocols/enrollment/shares.h"
#include "runtime/daemon/certificates/folder_recovery.h"
#include "runtime/daemon/certificates/member_index.h"
#include "runtime/io/files/file.h"
#include "runtime/io/loop/loop.h"

namespace jetway::daemon {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(CopyMessage, digests, files, revocations, unix_ms,
                                                addresses, trusted_revocations, generation,
                                                is_recovery)

namespace {

constexpr std::size_t copy_groups = 64;
constexpr std::size_t copy_batch_bytes = std::size_t{256} << 10U;
constexpr base::Duration copy_lock_timeout = std::chrono::seconds(10);
constexpr std::string_view renewals_prefix = "renewed/";

std::uint64_t hash_of_text(const std::string& text) {
    return envelope::first_of_sha256(base::as_bytes(text));
}

std::optional<enrollment::Invitation> invitation_in(const FileTexts& files,
                                                    const std::string& name) {
    const auto found = files.find(name);
    const auto parsed =
        found != files.end() ? enrollment::parse_invitation(found->second) : base::Error{};
    return parsed ? std::optional(*parsed) : std::nullopt;
}

// Only the end of a renewal counts, because the issuer may have changed the roles meanwhile.
base::Result<void> take_renewal(const CaFolder& folder, const std::string& pem) {
    const base::Result<io::Certificate> renewed = io::parse_certificate(pem);
    const auto text = renewed && envelope::valid_name(renewed->subject())
                          ? folder.certificate_text(renewed->subject())
                          : base::Error{};
    const auto stored = text ? io::parse_certificate(*text) : text.error();
    if (!stored || stored->key != renewed->key || stored->not_after >= renewed->not_after) {
        return {};
    }
    io::Issuer::Request request = request_for(member_of(*stored), &*stored);
    request.until = renewed->not_after;
    const base::Result<io::Issuer> ca = folder.issuer();
    const auto prolonged = ca ? ca->certify_again(request, *text) : ca.error();
    return prolonged ? folder.store_certificate(stored->subject(), *prolonged) : prolonged.error();
}

base::Result<void> take_renewals(const CaFolder& folder, const FileTexts& files) {
    base::Result<void> done;
    for (const auto& [name, text] : files) {
        done = done && name.starts_with(renewals_prefix) ? take_renewal(folder, text) : done;
    }
    return done;
}

// An invitation that can't be read stays as it is, because a new one would count its uses again.
base::Result<void> store_copied(const CaFolder& copy, const std::string& name,
                                const FileTexts& files, const std::string& copy_id) {
    if (!name.starts_with(invitations_prefix)) {
        return is_copied(name) ? write_if_changed(copy, name, files.at(name))
                               : base::Result<void>();
    }
    const std::optional<enrollment::Invitation> of_issuer = invitation_in(files, name);
    const auto own = copy.invitation_of(name.substr(invitations_prefix.size()));
    if (!is_copied(name) || !of_issuer || (!own && own.error().code != "forbidden")) {
        return {};
    }
    return write_if_changed(copy, name,
                            enrollment::invitation_text(enrollment::settled_at_standby(
                                own ? std::optional(*own) : std::nullopt, *of_issuer, copy_id)));
}

template <typename Change>
base::Result<void> change_invitations(const CaFolder& folder, const Change& change) {
    base::Result<void> done;
    for (const auto& [token, invitation] : folder.invitations()) {
        // Writing a restored invitation would open it again.
        if (const enrollment::Invitation next = change(token, invitation);
            done && next != invitation && !invitation.is_restored) {
            done = folder.store_invitation_of(token, next);
        }
    }
    return done;
}

}  // namespace

std::string pack_copy_message(const CopyMessage& message) {
    std::string bytes;
    nlohmann::json::to_msgpack(message, bytes);
    return bytes;
}

base::Result<CopyMessage> read_copy_message(const std::string& bytes) {
    try {
        auto message = nlohmann::json::from_msgpack(bytes).get<CopyMessage>();
        message.digests.resize(copy_groups);
        return message;
    } catch (const nlohmann::json::exception&) {
        return base::Error{"bad-frame", "`copy` is malformed"};
    }
}

base::Result<FileTexts> files_to_report(const CaFolder& copy, bool is_recovery) {
    if (copy.words_of("id").empty()) {
        base::Result<void> made = io::make_private_folder(io::folder_of(copy.path("id")));
        made = made ? write_if_changed(copy, "id", base::to_hex(io::random_secret(8))) : made;
        if (!made) {
            return made.error();
        }
    }
    const base::Result<std::string> id = read_copied(copy, "id");
    if (!id) {
        return id.error();
    }
    FileTexts files{{"id", *id}};
    for (auto& [token, invitation] : copy.invitations()) {
        if (invitation.is_ephemeral) {
            invitation.recent_uses.clear();
            files[std::string(invitations_prefix) + token] =
                enrollment::invitation_text(invitation);
        }
    }
    for (const std::filesystem::path& file : files_in(copy.path(std::string(renewals_prefix)))) {
        const std::string name = std::string(renewals_prefix) + file.filename().string();
        if (const base::Result<std::string> text = read_copied(copy, name);
            text && name.ends_with(".pem")) {
            files[name] = *text;
        }
    }
    return is_recovery ? with_whole_copy(copy, std::move(files)) : files;
}

base::Result<void> store_update(const CaFolder& copy, const CopyMessage& report,
                                const CopyMessage& update) {
    const base::Result<io::FileLock> lock = copy.lock(copy_lock_timeout);
    if (!lock && lock.error().code != "ENOENT") {
        return lock.error();
    }
    base::Result<void> done = store_generation(copy, update.generation);
    for (const auto& [name, text] : update.files) {
        done = done ? store_copied(copy, name, update.files, report.files.at("id")) : done;
    }
    for (const std::string& name : copied_files(copy)) {
        const std::size_t group = hash_of_text(name) % copy_groups;
        const std::uint64_t before = report.digests.empty() ? 0 : report.digests[group];
        if (done && update.digests[group] != before && !update.files.contains(name) &&
            !name.starts_with("ca.")) {
            done = io::remove_file(copy.path(name));
        }
    }
    if (!done || update.unix_ms == 0) {
        return done;
    }
    for (const auto& [name, text] : report.files) {
        done = done && name.starts_with(renewals_prefix) && has_text(copy, name, text)
                   ? io::remove_file(copy.path(name))
                   : done;
    }
    return done && update.has_revocations_of(report)
               ? write_if_changed(copy, "copied-at", std::to_string(update.unix_ms / 1'000))
               : done;
}

std::optional<std::int64_t> copied_at(const CaFolder& copy) {
    const std::vector<std::string> words = copy.words_of("copied-at");
    const base::Result<std::uint64_t> time = base::parse_count(words.empty() ? "" : words.front());
    return time ? std::optional(static_cast<std::int64_t>(*time)) : std::nullopt;
}

base::Result<void> adopt_copy(const CaFolder& folder, const std::string& own_name,
                              const std::vector<envelope::Revocation>& revocations) {
    const CaFolder copy = folder.standby_copy();
    const base::Result<FileTexts> reported = files_to_report(copy);
    base::Result<void> done = reported ? write_off_shares(copy) : reported.error();
    done = done ? take_renewals(copy, *reported) : done;
    // This machine may have been the issuer before.
    for (const std::string& name : copied_files(folder)) {
        done = done && name.starts_with(invitations_prefix) ? io::remove_file(folder.path(name))
                                                            : done;
    }
    for (const std::string& name : copied_files(copy)) {
        if (done && name != "ca.key" && name != own_name + ".pem") {
            const base::Result<std::string> text = read_copied(copy, name);
            done = text ? write_if_changed(folder, name, *text) : text.error();
        }
    }
    done = done
               ? write_if_changed(folder, "revocations.json", config::revocations_text(revocations))
               : done;
    done = done ? store_generation(folder, generation_of(copy)) : done;
    return done ? io::rename_file(copy.path("ca.key"), folder.path("ca.key")) : done;
}

base::Result<void> take_report(const CaFolder& folder, const std::string& standby,
                               const CopyMessage& report) {
    const base::Result<io::FileLock> lock = report.files.contains("id")
                                                ? folder.lock(copy_lock_timeout)
                                                : base::Error{"bad-frame", "`copy` lacks its ID"};
    base::Result<void> done = lock ? base::Result<void>() : lock.error();
    if (done && report.generation > generation_of(folder)) {
        if (!report.is_recovery) {
            return {};
        }
        done = recover_folder(folder, report.files, report.generation);
    }
    done = done ? take_renewals(folder, report.files) : done;
    std::string addresses;
    for (const std::string& address : report.addresses) {
        addresses += address + "\n";
    }
    done = done && !addresses.empty() ? write_if_changed(folder, "addresses/" + standby, addresses)
                                      : done;
    const auto settle = [&](const std::string& token, const enrollment::Invitation& own) {
        return enrollment::settled_at_issuer(
            own, invitation_in(report.files, std::string(invitations_prefix) + token),
            report.files.at("id"));
    };
    return done ? change_invitations(folder, settle) : done;
}

base::Result<CopyMessage> make_update(const CaFolder& folder, const CopyMessage& report) {
    CopyMessage update{.digests = std::vector<std::uint64_t>(copy_groups, 1),
                       .unix_ms = static_cast<std::int64_t>(io::wall_clock_ms()),
                       .generation = generation_of(folder)};
    if (report.generation > update.generation) {
        return CopyMessage{.is_recovery = true};
    }
    std::vector<std::vector<std::string>> groups(copy_groups);
    for (std::string& name : copied_files(folder)) {
        if (struct stat file{}; ::stat(folder.path(name).c_str(), &file) == 0) {
            const std::size_t group = hash_of_text(name) % copy_groups;
            update.digests[group] += hash_of_text(name + " " + std::to_string(file.st_ino) + " " +
                                                  std::to_string(file.st_ctim.tv_sec) + " " +
                                                  std::to_string(file.st_ctim.tv_nsec));
            groups[group].push_back(std::move(name));
        }
    }
    if (const base::Result<std::string> key = read_copied(folder, "ca.key"); !key) {
        return key.error();  // a failing disk must not empty the copy
    }
    if (update.digests != report.digests) {
        const base::Result<io::Issuer> ca =
            folder.issuer();  // a damaged key must not replace the standby's
        if (const auto stored = ca ? store_generation(folder, ++update.generation) : ca.error();
            !stored) {
            return stored.error();
        }
    }
    std::size_t bytes = 0;
    for (std::size_t group = 0; group < copy_groups; ++group) {
        if (update.digests[group] == report.digests[group]) {
            continue;
        }
        if (bytes >= copy_batch_bytes) {
            update.digests[group] = report.digests[group];
            update.unix_ms = 0;
            continue;
        }
        for (const std::string& name : groups[group]) {
            const base::Result<std::string> text = read_copied(folder, name);
            if (!text) {
                return text.error();
            }
            bytes += (update.files[name] = *text).size();
        }
    }
    return update;
}

base::Result<void> write_off_shares(const CaFolder& folder) {
    const base::Result<io::FileLock> lock = folder.lock(copy_lock_timeout);
    return lock ? change_invitations(folder,
                                     [](const std::string&, const enrollment::Invitation& own) {
                                         return enrollment::without_share(own);
                                     })
                : lock.error();
}

}  // namespace jetway::daemon
