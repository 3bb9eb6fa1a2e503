// Warnings about valid files that a running router survives, but that leave the next one cut off or
// unable to start.
#pragma once

#include "config/deployment.h"
#include "config/yaml.h"

namespace jetway::config {

// `machines` is that key's value in the file.
void add_start_warnings(const YamlNode& machines, const Deployment& deployment, Problems& problems);

}  // namespace jetway::config
