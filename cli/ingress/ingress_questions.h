// Questions about the ingress: `jetway ingress status`, `jetway explain --http`, and `jetway plan`
// with a routing file. Each function prints its answer, and returns the exit code.
#pragma once

#include <string>
#include <vector>

#include "cli/options.h"

namespace jetway::cli {

// Which version of the routing file each ingress of the mesh uses.
int show_ingress_status(const RouterOptions& options);

// Where the ingress with this folder would send a request, such as `GET /news`. Headers are written
// `Name: value`.
int explain_http(const std::string& folder, const std::string& request,
                 const std::vector<std::string>& headers);

bool is_routing_file(const std::string& file);
// Shows what a routing file would change. `against` is another one, or the folder of an ingress.
int plan_routing(const std::string& file, const std::string& against);

}  // namespace jetway::cli
