// MachineWatch: follows a machine's settings for a program that runs beside the router. It reads the
// deployment file and the stored mesh.yml. Blocking.
//
// While the deployment file is invalid, its last valid version counts. The router reports the problems.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "config/deployment.h"
#include "envelope/mesh_document.h"

namespace jetway::cli {

class MachineWatch {
public:
    struct Source {
        std::string file;
        std::string machine;        // empty: the one that `jetway run` takes
        unsigned map_loopback = 0;  // as for `jetway run`
    };

    explicit MachineWatch(Source source) : source_(std::move(source)) {}

    // Returns the settings if one of the files has changed since the last call.
    std::optional<config::MachineConfig> poll();

private:
    bool reread_deployment();

    Source source_;
    std::string text_;
    std::optional<config::MachineConfig> machine_;  // without mesh.yml
    std::vector<envelope::MeshDocument> documents_;
};

}  // namespace jetway::cli
