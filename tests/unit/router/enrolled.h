// Registers servers as instances of the service `web`, as root.
#pragma once

#include "tests/unit/router/asking.h"

namespace jetway::router::testing {

inline const std::string web_1 = "9p://10.0.0.2:564/srv/web";
inline const std::string web_2 = "9p://10.0.0.3:564/srv/web";

inline nlohmann::json enrol(Mesh& mesh, const std::string& at, const std::string& address) {
    return ask(mesh, at, asking("register", {{"service", "web"}, {"address", address}}));
}

}  // namespace jetway::router::testing
