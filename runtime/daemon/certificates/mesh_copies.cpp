#include "runtime/daemon/certificates/mesh_copies.h"

#include <algorithm>
#include <set>

#include "base/plain_text.h"
#include "config/shared_config.h"
#include "config/state_files.h"
#include "runtime/daemon/certificates/certificates.h"
#include "runtime/daemon/state_folders.h"
#include "runtime/io/files/file.h"

namespace jetway::daemon {

base::Result<envelope::MeshDocument> read_mesh_copy(const std::string& path) {
    const base::Result<std::string> text =
        io::read_regular_file(path, 2 * envelope::MeshDocument::packed_bytes_max);
    return text ? config::parse_mesh_document(base::plain_text(*text)) : text.error();
}

base::Result<void> write_mesh_copy(const std::string& path,
                                   const envelope::MeshDocument& document) {
    const base::Result<void> made = io::make_folders(io::folder_of(path));
    return made ? io::write_file(path, config::mesh_document_text(document), 0644) : made;
}

MeshCopies read_mesh_copies(const config::MachineConfig& machine, const std::string& folder) {
    MeshCopies copies;
    if (!config::needs_certificates(machine)) {
        return copies;
    }
    const io::TlsFiles files = certificate_files(machine, folder);
    const StateFolders state = state_folders(machine, folder);
    const StateFolders certificates(io::folder_of(files.certificate));
    const std::string name = machine.name + ".mesh.json";
    copies.own_path = (machine.state.empty() ? certificates : state).path(name);
    std::set<std::string> paths{io::folder_of(files.ca) + "/" + mesh_copy_of_folder};
    for (const StateFolders* folders : {&state, &certificates}) {
        std::ranges::copy(folders->existing(name), std::inserter(paths, paths.end()));
    }
    for (const std::string& path : paths) {
        base::Result<envelope::MeshDocument> document = read_mesh_copy(path);
        if (document) {
            copies.documents.push_back(std::move(*document));
        } else if (!io::is_missing(path)) {
            copies.damaged.emplace(path, document.error().detail);
        }
    }
    return copies;
}

config::MachineConfig with_stored_mesh_file(const config::MachineConfig& machine,
                                            const std::string& folder) {
    std::optional<envelope::MeshDocument> newest;
    for (const envelope::MeshDocument& document : read_mesh_copies(machine, folder).documents) {
        if (!newest || document.supersedes(*newest)) {
            newest = document;
        }
    }
    return config::SharedConfig(newest, {}).combine(machine);
}

}  // namespace jetway::daemon
