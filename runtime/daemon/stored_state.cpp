#include "runtime/daemon/stored_state.h"

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <set>

#include "config/state_files.h"
#include "runtime/daemon/certificates/certificates.h"

namespace jetway::daemon {

namespace {

constexpr base::Duration overloaded_members_interval = std::chrono::seconds(10);
constexpr std::size_t state_file_bytes_max = std::size_t{256} << 20U;
// Saving takes at most about a twentieth of the router's time.
constexpr int pause_per_save_time = 20;

}  // namespace

StoredState::StoredState(Carriers& carriers, Discovery& discovery, IsTransient is_transient)
    : carriers_(carriers),
      discovery_(discovery),
      is_transient_(std::move(is_transient)),
      timer_(carriers.loop(), [this] { save(); }) {}

// Reads what belongs into `file` from `path`, which may be in another folder.
template <typename T>
std::optional<T> StoredState::load(File& file, const std::string& path,
                                   base::Result<T> (*parse)(std::string_view),
                                   T (*salvage)(std::string_view)) {
    const base::Result<std::string> text = io::read_regular_file(path, state_file_bytes_max);
    base::Result<T> content = text ? parse(*text) : text.error();
    std::error_code failed;
    const bool is_own = std::filesystem::equivalent(path, file.path, failed);
    if (content) {
        file.text = is_own ? *text : file.text;
        return std::move(*content);
    }
    const std::string aside = path + ".damaged-" + std::to_string(io::wall_clock_ms());
    std::filesystem::rename(path, aside, failed);
    const std::string nowhere = is_own ? "nowhere, so nothing is saved: " : "nowhere: ";
    carriers_.report({base::Report::Level::error,
                      "state file damaged",
                      {{"file", path},
                       {"why", content.error().detail},
                       {"moved_to", failed ? nowhere + failed.message() : aside}}});
    if (failed && is_own) {
        file.path.clear();
    }
    return text ? std::optional(salvage(*text)) : std::nullopt;
}

void StoredState::configure(const config::MachineConfig& machine, const std::string& folder) {
    const StateFolders state = state_folders(machine.state, folder);
    const StateFolders certificates(
        config::needs_certificates(machine)
            ? io::folder_of(certificate_files(machine, folder).certificate)
            : "");
    const auto move = [](File& file, const std::string& path) {
        const bool is_new = path != file.path;
        if (is_new) {
            file = {.path = path};
        }
        return is_new;
    };
    router::Router& router = carriers_.router();
    const std::string revocations = machine.name + ".revocations.json";
    if (move(revocations_, (machine.state.empty() ? certificates : state).path(revocations))) {
        std::set<std::string> paths;
        for (const StateFolders* folders : {&state, &certificates}) {
            std::ranges::copy(folders->existing(revocations), std::inserter(paths, paths.end()));
        }
        for (const std::string& path : paths) {
            if (const auto stored = load(revocations_, path, config::parse_revocations,
                                         config::salvage_revocations)) {
                router.restore(*stored);
            }
        }
        revocations_saved_ = 0;
    }
    const std::string members = machine.name + ".members.json";
    const StateFolders& of_members = machine.state.empty() ? certificates : state;
    if (move(members_, of_members.path(members))) {
        if (const std::vector<std::string> paths = of_members.existing(members); !paths.empty()) {
            restore_members(paths.front());
        }
        has_new_members_ = true;
    }
    const std::string decisions = machine.name + ".decisions.json";
    const std::vector<std::string> earlier = state.existing(decisions);
    if (move(decisions_, state.path(decisions)) && !earlier.empty()) {
        const auto stored =
            load(decisions_, earlier.front(), config::parse_decisions, config::salvage_decisions);
        if (stored && !has_started_) {
            router.restore(*stored, carriers_.loop().now());
        }
        // Even an empty file must be saved, or the next start would read the other folder's again.
        decisions_.text = stored && decisions_.text.empty() ? " " : decisions_.text;
    }
    check_folders(machine, state, certificates);
    has_started_ = true;
    on_change();
}

void StoredState::restore_members(const std::string& path) {
    std::optional<config::StoredMembers> stored =
        load(members_, path, config::parse_members, config::salvage_members);
    if (!stored) {
        return;
    }
    // This router saw no member while it was off, so that time doesn't count as missing.
    const base::Instant now = carriers_.loop().now();
    carriers_.router().records(now).restore(stored->members, now);
    std::vector<KnownMachine> reached;
    for (const auto& [machine, address] : stored->addresses) {
        reached.push_back({machine, address});
    }
    discovery_.restore(reached);
}

void StoredState::save_members() {
    config::StoredMembers stored{
        .members = carriers_.router().records().roster().all(carriers_.loop().now()),
        .addresses = {}};
    for (const auto& [machine, address] : discovery_.reached()) {
        stored.addresses.emplace_back(machine, address);
    }
    save(members_, config::members_text(stored), stored == config::StoredMembers{});
}

void StoredState::on_members_change() {
    has_new_members_ = true;
    on_change();
}

void StoredState::check_folders(const config::MachineConfig& machine, const StateFolders& state,
                                const StateFolders& certificates) {
    const std::string of_router = "the router of " + machine.name + " ";
    const std::string allow =
        ". Let its user write there; under systemd, add the folder to the unit's ReadWritePaths=";
    const std::string remedy = allow + ". Or set `state` to a folder where it can write";
    warnings_.clear();
    if (!state.why_not_wanted().empty()) {
        warnings_.push_back(of_router + state.why_not_wanted() + ", so " +
                            (state.can_save() ? "it keeps its state in " + state.chosen()
                                              : "a restart forgets revocations and decisions") +
                            remedy);
    } else if (machine.state.empty() && !certificates.can_save()) {
        warnings_.push_back(of_router + certificates.why_not_wanted() +
                            ", so a revoked machine can be back after a restart" + remedy);
    }
    if (!machine.security.issuer.empty() && !certificates.why_not_wanted().empty()) {
        warnings_.push_back(of_router + certificates.why_not_wanted() +
                            ", so it can't renew certificates" + allow);
    }
    for (const std::string& warning : warnings_) {
        carriers_.report(
            {base::Report::Level::warning, "can't keep the state", {{"why", warning}}});
    }
    if (machine.state.empty() && certificates.chosen() != certificates.wanted()) {
        carriers_.report(
            {base::Report::Level::info,
             "revocations are kept elsewhere",
             {{"folder", certificates.chosen()}, {"why", certificates.why_not_wanted()}}});
    }
}

void StoredState::on_change() {
    timer_.set(std::max(next_save_, carriers_.loop().now()));
}

void StoredState::freeze_decisions() {
    has_new_members_ = true;  // their services may have changed
    save(true);
    is_frozen_ = true;
}

void StoredState::save(bool is_stopping) {
    const router::Router& router = carriers_.router();
    const base::Instant began = carriers_.loop().fresh_now();
    if (!decisions_.path.empty() && !is_frozen_) {
        services::Decisions decisions = router.services().decisions();
        std::erase_if(decisions.instances, [this](const services::Decisions::Instance& instance) {
            return is_transient_({instance.service, instance.address});
        });
        save(decisions_, config::decisions_text(decisions), decisions == services::Decisions{});
    }
    const router::Revocations::All& revocations = router.revocations().all();
    if (!revocations_.path.empty() &&
        std::exchange(revocations_saved_, revocations.size()) != revocations.size()) {
        std::vector<envelope::Revocation> all;
        for (const auto& [statement, revocation] : revocations) {
            all.push_back(revocation);
        }
        save(revocations_, config::revocations_text(all), false);
    }
    // Under overload, members seem to come and go, and each change would rewrite the whole file.
    if (has_new_members_ && !is_stopping && router.gossip().is_overloaded(began) &&
        began < members_saved_at_ + overloaded_members_interval) {
        timer_.set(members_saved_at_ + overloaded_members_interval);
    } else if (!members_.path.empty() && !is_frozen_ && std::exchange(has_new_members_, false)) {
        save_members();
        members_saved_at_ = began;
    }
    next_save_ = began + pause_per_save_time * (carriers_.loop().fresh_now() - began);
}

void StoredState::save(File& file, std::string text, bool is_empty) {
    if (text == file.text || (is_empty && file.text.empty())) {
        return;
    }
    if (!file.writer) {
        static_cast<void>(io::make_folders(io::folder_of(file.path)));  // the writer will report it
        file.writer = std::make_unique<io::StateFile>(
            carriers_.loop(),
            io::StateFile::Options{.path = file.path, .durable = io::Durable::yes},
            [this](const base::Error& why) {
                carriers_.report(
                    {base::Report::Level::warning, "can't save the state", {{"why", why.detail}}});
            });
    }
    file.text = text;
    file.writer->save(std::move(text));
}

}  // namespace jetway::daemon
