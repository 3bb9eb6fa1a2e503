// MeshConfigKeeper: stores each mesh configuration that the router takes, and says what is in force.
// At the issuer, it signs the configuration again when the CA has changed.
//
// A damaged copy stays where it is until a good one is stored, so a restart doesn't open the router.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "config/shared_config.h"
#include "runtime/daemon/carriers.h"
#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/daemon/certificates/mesh_copies.h"
#include "runtime/daemon/stored_file.h"

namespace jetway::daemon {

class MeshConfigKeeper {
public:
    // `carriers` is borrowed. `on_change` is called when in_force() has changed, but never from
    // configure().
    MeshConfigKeeper(Carriers& carriers, std::function<void()> on_change);

    // Follows the deployment. Call it when the router has its keys. `ca` is set at the issuer.
    void configure(const config::MachineConfig& machine, const std::string& folder,
                   const std::optional<CaFolder>& ca, bool is_ephemeral);
    // Call it when the router has taken a document.
    void on_new_document() { timer_.set(carriers_.loop().now()); }

    const config::SharedConfig& in_force() const { return in_force_; }
    router::ProcessFigures::MeshConfig state() const;

private:
    void sign_again(const CaFolder& ca);
    void store();
    bool read_document();

    Carriers& carriers_;
    std::function<void()> on_change_;
    std::string path_;
    std::map<std::string, std::string> damaged_;
    std::optional<envelope::MeshDocument> stored_;
    std::string why_not_stored_;
    config::SharedConfig in_force_;
    io::Timer timer_;
    StoredFile ephemeral_file_{
        carriers_, {.failure_event = "can't save the mesh configuration", .mode = 0644}};
};

}  // namespace jetway::daemon
