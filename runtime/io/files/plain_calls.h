// Calls that wait, also if another program has made the descriptor non-blocking. After a failure, errno says why.
#pragma once

#include <poll.h>
#include <unistd.h>

#include <cerrno>
#include <string_view>

namespace jetway::io {

inline bool can_retry(int descriptor, short event) {
    pollfd ready{descriptor, event, 0};
    return errno == EINTR || (errno == EAGAIN && (::poll(&ready, 1, -1) >= 0 || errno == EINTR));
}

inline bool write_all(int to, std::string_view bytes) {
    while (!bytes.empty()) {
        const ssize_t written = ::write(to, bytes.data(), bytes.size());
        if (written < 0 && !can_retry(to, POLLOUT)) {
            return false;
        }
        bytes.remove_prefix(written < 0 ? 0 : static_cast<std::size_t>(written));
    }
    return true;
}

}  // namespace jetway::io
