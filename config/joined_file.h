// The deployment file that `jetway init` and `jetway join` write. The simulator reads the same text.
#pragma once

#include <string>
#include <vector>

#include "base/address.h"

namespace jetway::config {

struct JoinedFile {
    std::string machine;
    std::string issuer;
    std::vector<base::Address> seeds;
    std::string listen;
    std::string state;       // the folder
    std::string lifetime{};  // of certificates; empty for the default
    bool relays = true;
    std::string second_listen{};  // for IPv6, if one listener can't serve both IP versions
    std::vector<std::string> trusted_users{};

    std::string text() const;
};

}  // namespace jetway::config
