// The options of `jetway ingress`. With --machine, the deployment file has most of them.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "cli/find_router.h"
#include "runtime/ingress/ingress.h"

namespace jetway::cli {

inline std::string default_ingress_folder() {
    return default_directory() + "/ingress";
}

struct IngressOptions {
    std::string file;  // the routing file, or the deployment file if there is a `machine`
    std::string deployment_file;  // set by read_ingress()
    std::string machine;
    bool is_own_machine = false;  // `machine` is the one that `jetway run` takes
    std::vector<std::string> listen{"http://127.0.0.1:8080"};
    std::string folder = default_ingress_folder();
    std::string kept_rules;  // a copy of the last good rules, in `state`; may be empty
    std::string certificate;
    std::string plane;
    tracing::Options tracing;
    bool no_start = false;
    bool stop = false;
    RouterOptions router;
    // For `jetway up`:
    unsigned map_loopback = 0;  // as for `jetway run`
    pid_t parent = 0;           // if it isn't 0, this command and HAProxy end with this process
};

// Takes over what the deployment file says about the machine's `ingress`. On failure it prints why,
// and sets `exit_code`.
bool read_ingress(IngressOptions& options, int& exit_code);

}  // namespace jetway::cli
