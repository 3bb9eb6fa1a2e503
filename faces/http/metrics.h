// The page /metrics: the answer to the control request `statistics`, for Prometheus. docs/admin.md
// explains each metric. Fields that the answer lacks count as
// 0 or are left out. Nothing is thrown.
#pragma once

#include <string>

#include "envelope/json.h"

namespace jetway::http {

std::string metrics_text(const envelope::Json& statistics);

}  // namespace jetway::http
