#include "runtime/daemon/stored_state.h"

#include <filesystem>

#include "config/state_files.h"
#include "runtime/daemon/certificates.h"

namespace jetway::daemon {

namespace {

constexpr std::size_t state_file_bytes_max = std::size_t{256} << 20U;
// Saving takes at most about a twentieth of the router's time.
constexpr int pause_per_save_time = 20;

}  // namespace

StoredState::StoredState(Carriers& carriers, IsTransient is_transient)
    : carriers_(carriers),
      is_transient_(std::move(is_transient)),
      timer_(carriers.loop(), [this] { save(); }) {}

template <typename T>
std::optional<T> StoredState::load(File& file, base::Result<T> (*parse)(std::string_view)) {
    if (file.path.empty() || io::is_missing(file.path)) {
        return std::nullopt;
    }
    const base::Result<std::string> text = io::read_regular_file(file.path, state_file_bytes_max);
    base::Result<T> content = text ? parse(*text) : text.error();
    if (content) {
        file.text = *text;
        return std::move(*content);
    }
    const std::string aside = file.path + ".damaged-" + std::to_string(io::wall_clock_ms());
    std::error_code failed;
    std::filesystem::rename(file.path, aside, failed);
    carriers_.report(
        {base::Report::Level::error,
         "state file damaged",
         {{"file", file.path},
          {"why", content.error().detail},
          {"moved_to", failed ? "nowhere, so nothing is saved: " + failed.message() : aside}}});
    if (failed) {
        file.path.clear();
    }
    return std::nullopt;
}

void StoredState::configure(const config::MachineConfig& machine, const std::string& folder) {
    const std::string state =
        machine.state.empty() ? "" : (std::filesystem::path(folder) / machine.state).string();
    const std::string certificates =
        config::needs_certificates(machine)
            ? io::folder_of(certificate_files(machine, folder).certificate)
            : "";
    const auto move = [&machine](File& file, const std::string& into, const char* ending) {
        const std::string path = into.empty() ? "" : into + "/" + machine.name + ending;
        const bool is_new = path != file.path;
        if (is_new) {
            file = {.path = path};
        }
        return is_new;
    };
    router::Router& router = carriers_.router();
    if (move(revocations_, state.empty() ? certificates : state, ".revocations.json")) {
        if (const auto stored = load(revocations_, config::parse_revocations)) {
            router.restore(*stored);
        }
        revocations_saved_ = 0;
    }
    if (move(decisions_, state, ".decisions.json")) {
        const auto stored = load(decisions_, config::parse_decisions);
        if (stored && !has_started_) {
            router.restore(*stored, carriers_.loop().now());
        }
    }
    has_started_ = true;
    on_change();
}

void StoredState::on_change() {
    timer_.set(std::max(next_save_, carriers_.loop().now()));
}

void StoredState::freeze_decisions() {
    save();
    is_frozen_ = true;
}

void StoredState::save() {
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
