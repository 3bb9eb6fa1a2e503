// The advice for a limit that the number of file descriptors has set, and no setting can raise.
#pragma once

namespace jetway::base {

inline constexpr const char* raise_file_limit =
    "start the router with a higher `ulimit -n`, which is LimitNOFILE= under systemd";

}  // namespace jetway::base
