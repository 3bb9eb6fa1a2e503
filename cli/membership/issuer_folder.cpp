#include "cli/membership/issuer_folder.h"

#include "base/hex.h"
#include "cli/deployment_file.h"
#include "config/state_files.h"
#include "envelope/digest.h"
#include "protocols/enrollment/token.h"
#include "runtime/daemon/state_folders.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

std::unique_ptr<IssuerFolder> IssuerFolder::open(const std::string& file, int& exit_code) {
    const std::optional<config::Deployment> deployment = read_deployment(file, exit_code);
    if (!deployment) {
        if (io::is_missing(file)) {
            complain(
                "run this command on the machine of `jetway init`, or name its file with --file");
        }
        return nullptr;
    }
    const config::MachineConfig machine = with_appointment(own_machine_of(*deployment), file);
    const std::string& issuer = machine.security.issuer;
    if (issuer.empty()) {
        exit_code = fail_setup(
            {"usage",
             file + " has no `security.issuer`: run this command on the machine of `jetway init`"});
        return nullptr;
    }
    auto folder = std::make_unique<IssuerFolder>(machine, file);
    if (const base::Result<io::Issuer> ca = folder->files().issuer(); !ca) {
        exit_code = fail_setup(
            ca.error().code == "ENOENT" && machine.name != issuer
                ? base::Error{"forbidden", "only " + issuer + " has the CA: run this command there"}
                : ca.error());
        return nullptr;
    }
    return folder;
}

IssuerFolder::IssuerFolder(config::MachineConfig machine, std::string file)
    : machine_(std::move(machine)),
      file_(std::move(file)),
      path_(ca_folder_of(machine_, file_)),
      owner_(path_),
      members_(daemon::CaFolder(path_), revocations_) {}

base::Result<io::FileLock> IssuerFolder::begin_change(const client::Client& router) {
    const std::string& issuer = machine_.security.issuer;
    if (router.machine_id() != issuer) {
        return base::Error{"usage", "this command needs the router of " + issuer +
                                        ", not that of " + router.machine_id() +
                                        ": name it with --socket"};
    }
    base::Result<io::FileLock> lock = files().lock(std::chrono::minutes(2));
    if (const base::Result<void> read = lock ? read_revocations() : lock.error(); !read) {
        return read.error();
    }
    members_.list();
    return lock;
}

base::Result<void> IssuerFolder::read_revocations() {
    constexpr std::size_t copy_bytes_max = std::size_t{256} << 20U;
    const std::string& issuer = machine_.security.issuer;
    auto all = files().revocations();
    if (!all) {
        return all.error();
    }
    // A folder from a backup lacks the revocations that the router has got from the members.
    for (const std::string& copy : daemon::state_folders(machine_, io::folder_of(file_))
                                       .existing(issuer + ".revocations.json")) {
        const base::Result<std::string> text = io::read_regular_file(copy, copy_bytes_max);
        if (const auto more = text ? config::parse_revocations(*text) : text.error()) {
            all->insert(all->end(), more->begin(), more->end());
        }
    }
    for (const envelope::Revocation& revocation : *all) {
        revocations_.restore(revocation);
    }
    return {};
}

enrollment::Facts IssuerFolder::facts() {
    enrollment::Facts known = members_.facts();
    known.lifetime = machine_.security.lifetime;
    return known;
}

base::Result<std::string> find_token_id(const std::string& given, IssuerFolder& folder) {
    constexpr std::size_t digits_min = 4;
    if (const base::Result<enrollment::Token> token = enrollment::parse_token(given)) {
        return enrollment::token_id(base::to_hex(token->secret));
    }
    if (given.size() < digits_min ||
        given.find_first_not_of("0123456789abcdef") != std::string::npos) {
        return base::Error{"usage",
                           "expected a token, or at least 4 digits of its ID from `jetway tokens`"};
    }
    if (envelope::is_sha256_hex(given)) {
        return given;
    }
    const std::vector<std::string> stored = folder.files().tokens();
    std::set<std::string> found(stored.begin(), stored.end());
    for (const auto& [machine, entry] : folder.members().entries()) {
        found.insert(entry.member.claims.token);
    }
    std::erase_if(found, [&given](const std::string& token) { return !token.starts_with(given); });
    if (found.size() == 1) {
        return *found.begin();
    }
    return found.empty()
               ? base::Error{"no-route", "no token has the ID " + given + ": see `jetway tokens`"}
               : base::Error{"usage", "several IDs begin with " + given + ": give more digits"};
}

}  // namespace jetway::cli
