// Gives a signed mesh configuration to a router, and finds out which machines obey it.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "cli/mesh_facts.h"

namespace jetway::cli {

base::Result<void> upload_document(client::Client& router, const envelope::MeshDocument& document,
                                   base::Duration timeout);

struct Delivery {
    std::vector<std::string> applied;
    std::vector<std::string> offline;
    std::map<std::string, std::string> failed;  // each machine, and why
    // Each running machine that can't be asked, and why.
    std::map<std::string, std::string> unconfirmed;

    bool is_complete() const { return failed.empty(); }
    std::string text(std::uint64_t serial) const;
};

// Asks the reachable machines until each has the document, or until `timeout` is over.
Delivery await_delivery(client::Client& router, const envelope::MeshDocument& document,
                        const MeshFacts& mesh, base::Duration timeout);

}  // namespace jetway::cli
