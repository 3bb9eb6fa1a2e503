#include "runtime/io/processes/claim.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>

#include "base/ensure.h"
#include "runtime/io/loop/handle.h"

namespace jetway::io {

base::Result<std::unique_ptr<Claim>> Claim::take(const std::string& name) {
    sockaddr_un address{};
    ensure(name.size() < sizeof address.sun_path, "a name for a claim is short");
    address.sun_family = AF_UNIX;
    std::copy(name.begin(), name.end(), address.sun_path + 1);  // the first byte is 0
    const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + name.size());
    const int socket = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (socket < 0) {
        return system_error(errno, "can't make a socket");
    }
    std::unique_ptr<Claim> claim(new Claim(socket));
    if (::bind(socket, reinterpret_cast<const sockaddr*>(&address), size) != 0) {
        return system_error(errno, "can't claim " + name);
    }
    return claim;
}

Claim::~Claim() {
    ::close(socket_);
}

}  // namespace jetway::io
