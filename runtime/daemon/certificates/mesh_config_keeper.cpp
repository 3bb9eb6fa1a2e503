#include "runtime/daemon/certificates/mesh_config_keeper.h"

#include <filesystem>

#include "config/state_files.h"
#include "runtime/daemon/stored_file.h"

namespace jetway::daemon {

MeshConfigKeeper::MeshConfigKeeper(Carriers& carriers, std::function<void()> on_change)
    : carriers_(carriers), on_change_(std::move(on_change)), timer_(carriers.loop(), [this] {
          store();
          if (read_document()) {
              on_change_();
          }
      }) {}

void MeshConfigKeeper::configure(const config::MachineConfig& machine, const std::string& folder,
                                 const std::optional<CaFolder>& ca, bool is_ephemeral) {
    const MeshCopies copies = read_mesh_copies(machine, folder);
    router::MeshRecords& records = carriers_.router().records(carriers_.loop().now());
    // A router that runs with a document knows better than a file.
    records.restore(copies.documents, !copies.damaged.empty() && !records.document().held());
    path_ = copies.own_path;
    ephemeral_file_.set_path(is_ephemeral ? path_ : "");
    damaged_ = copies.damaged;
    const base::Result<envelope::MeshDocument> own = read_mesh_copy(path_);
    stored_ = own ? std::optional(*own) : std::nullopt;
    if (ca) {
        sign_again(*ca);
    }
    store();
    read_document();
}

void MeshConfigKeeper::sign_again(const CaFolder& ca) {
    router::MeshRecords& records = carriers_.router().records(carriers_.loop().now());
    if (records.document().offered().serial == 0) {
        return;
    }
    envelope::MeshDocument document = *records.document().held();
    const base::Result<io::Issuer> issuer = ca.issuer();
    if (!issuer || issuer->has_signed(document.statement, document.signature)) {
        return;
    }
    const base::Result<base::Bytes> signature = issuer->sign(document.statement);
    document.signature = signature ? *signature : base::Bytes();
    base::Result<void> done = records.add_document(document);
    done = done ? write_mesh_copy(ca.path(mesh_copy_of_folder), document) : done;
    carriers_.report(done ? base::Report{base::Report::Level::info,
                                         "mesh configuration signed by the new CA",
                                         {{"serial", std::to_string(document.serial)}}}
                          : base::Report{base::Report::Level::error,
                                         "can't sign the mesh configuration",
                                         {{"why", done.error().detail}}});
}

// A permanent member waits for the disk, so that what it reports as applied outlasts a power failure.
void MeshConfigKeeper::store() {
    constexpr base::Duration retry_interval = std::chrono::seconds(1);
    const router::NewestDocument& newest = carriers_.router().records().document();
    why_not_stored_.clear();
    if (!newest.held() || newest.is_in_doubt() || path_.empty()) {
        return;
    }
    // If one of these can't be replaced, the next start waits for a neighbour again.
    for (const auto& [path, why] : std::exchange(damaged_, {})) {
        std::error_code ignored;
        std::filesystem::copy_file(path, StoredFile::damaged_path(path), ignored);
        static_cast<void>(write_mesh_copy(path, *newest.held()));
    }
    if (stored_ == newest.held()) {
        return;
    }
    if (!ephemeral_file_.path().empty()) {
        ephemeral_file_.save(config::mesh_document_text(*newest.held()));
    } else if (const base::Result<void> written = write_mesh_copy(path_, *newest.held());
               !written) {
        why_not_stored_ = written.error().detail;
        timer_.set(carriers_.loop().now() + retry_interval);
        return;
    }
    stored_ = newest.held();
}

// Returns true if something else is in force now.
bool MeshConfigKeeper::read_document() {
    const router::NewestDocument& newest = carriers_.router().records().document();
    std::string damage;
    if (newest.is_in_doubt()) {
        damage = "its copy of the mesh configuration is damaged";
        for (const auto& [path, why] : damaged_) {
            damage.append(" (").append(path).append(": ").append(why).append(")");
        }
    }
    config::SharedConfig fresh(newest.held(), damage);
    const router::ProcessFigures::MeshConfig& state = fresh.state();
    if (state == in_force_.state()) {
        return false;
    }
    carriers_.report(state.problem.empty()
                         ? base::Report{base::Report::Level::info,
                                        "mesh configuration applied",
                                        {{"serial", std::to_string(state.serial)}}}
                         : base::Report{base::Report::Level::error,
                                        base::event::cant_obey_mesh_config,
                                        {{"why", state.problem}}});
    if (!fresh.warning().empty()) {
        carriers_.report({base::Report::Level::warning,
                          base::event::mesh_config_read_differently,
                          {{"why", fresh.warning()}}});
    }
    in_force_ = std::move(fresh);
    return true;
}

router::ProcessFigures::MeshConfig MeshConfigKeeper::state() const {
    router::ProcessFigures::MeshConfig state = in_force_.state();
    if (!state.problem.empty() || state.serial == 0) {
        return state;
    }
    if (!why_not_stored_.empty()) {
        state.problem =
            "it can't store the mesh configuration, so a restart would lose it: " + why_not_stored_;
    } else if (!carriers_.router().records().document().is_trusted()) {
        state.problem =
            "its mesh configuration is from a CA that it no longer trusts. It obeys it, but passes "
            "it on to nobody: run `jetway apply` with the present CA";
    }
    return state;
}

}  // namespace jetway::daemon
