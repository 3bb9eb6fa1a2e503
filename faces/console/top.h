// Top: the rates of routers, from two answers to `statistics`. A router that was asked only once,
// or was restarted in between, shows its rates since it started.
#pragma once

#include <string>
#include <vector>

#include "envelope/json.h"

namespace jetway::console {

// `before` is null if there is none. The times of forwarding (p50, p99) are the bounds of histogram
// buckets, and null if nothing was forwarded or if it took longer than the last bound.
envelope::Json rates(const envelope::Json& before, const envelope::Json& after);

// Tables of routers, terminals, links and refusals. A table that is wider than the window loses its
// least important columns. A `window_width` of 0 stands for no limit.
std::string top_text(const std::vector<envelope::Json>& routers, bool colour,
                     std::size_t window_width = 0);

}  // namespace jetway::console
