// A probe finds out whether an instance serves a service's tree well. It stats the tree's root,
// then reads the file `health` in it, if there is one.
//
// The instance is healthy if the first word of that file is one of: ok up healthy pass passing
// serving ready yes true 1, in upper or lower case. "Permission denied" counts as healthy too: the
// server answers, and only refuses the user `nobody`.
#pragma once

#include <functional>

#include "base/result.h"
#include "faces/mounts/client.h"

namespace jetway::mounts {

// `why` is set if the tree is not healthy.
using OnProbed = std::function<void(bool healthy, const base::Error& why)>;

// Probes the tree at `root`, which stays a fid of the caller. `client` is borrowed until the
// callback, which is called once.
void probe_tree(Client& client, Fid root, const OnProbed& then);

// True for "permission denied" and its like.
bool is_forbidden(const base::Error& why);

}  // namespace jetway::mounts
