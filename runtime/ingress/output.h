// Output: where the ingress and the control plane tell what happens.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace jetway::ingress {

struct Output {
    std::function<void(std::string_view lines)> print;    // progress
    std::function<void(std::string_view line)> complain;  // a problem
    std::function<void(const std::string& about, const base::Error& why)> fail;
};

}  // namespace jetway::ingress
