#include "runtime/io/processes/service_manager.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <charconv>
#include <cstddef>
#include <cstdlib>

#include "runtime/io/sockets/endpoint.h"

namespace jetway::io {
namespace {

constexpr int first_passed = 3;  // systemd passes sockets from this file descriptor on
constexpr int most_passed = 64;

// The number in an environment variable; 0 if it is missing or no number.
long number(const char* variable) {
    const char* text = std::getenv(variable);
    const std::string_view digits = text == nullptr ? "" : text;
    long value = 0;
    const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), value);
    return error == std::errc() && end == digits.data() + digits.size() ? value : 0;
}

// Variables such as LISTEN_FDS are for the process whose id is in `pid_variable`, and not for its
// children.
bool is_for_us(const char* pid_variable) {
    return number(pid_variable) == ::getpid();
}

struct Passed {
    std::string path;
    int socket;
};

std::vector<Passed> find_passed() {
    std::vector<Passed> found;
    const long count = is_for_us("LISTEN_PID") ? number("LISTEN_FDS") : 0;
    for (int fd = first_passed; fd < first_passed + count && count <= most_passed; ++fd) {
        int listens = 0;
        socklen_t length = sizeof(listens);
        SocketAddress address;
        if (::getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &length) == 0 && listens == 1 &&
            ::getsockname(fd, address.get(), &address.length) == 0 && address.family() == AF_UNIX) {
            ::fcntl(fd, F_SETFD, FD_CLOEXEC);
            ::fcntl(fd, F_SETFL, ::fcntl(fd, F_GETFL) | O_NONBLOCK);
            found.push_back({address.endpoint().path, fd});
        }
    }
    return found;
}

}  // namespace

void notify_manager(std::string_view state) {
    const char* variable = std::getenv("NOTIFY_SOCKET");
    if (variable == nullptr) {
        return;
    }
    const std::string path = variable;
    base::Result<SocketAddress> address = unix_address(path);
    if (!address) {
        return;
    }
    if (path.front() == '@') {  // a socket without a file, whose name starts with a zero byte
        reinterpret_cast<sockaddr_un*>(address->get())->sun_path[0] = '\0';
        address->length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size());
    }
    const int socket = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (socket >= 0) {
        static_cast<void>(::sendto(socket, state.data(), state.size(), MSG_DONTWAIT | MSG_NOSIGNAL,
                                   address->get(), address->length));
        ::close(socket);
    }
}

std::optional<base::Duration> watchdog_patience() {
    const long microseconds = number("WATCHDOG_USEC");
    if (microseconds <= 0 || !is_for_us("WATCHDOG_PID")) {
        return std::nullopt;
    }
    return std::chrono::microseconds(microseconds);
}

std::vector<std::string> passed_sockets() {
    std::vector<std::string> paths;
    for (const Passed& one : find_passed()) {
        paths.push_back(one.path);
    }
    return paths;
}

int open_passed_socket(const std::string& path) {
    for (const Passed& one : find_passed()) {
        if (one.path == path) {
            return ::fcntl(one.socket, F_DUPFD_CLOEXEC, 0);
        }
    }
    return -1;
}

}  // namespace jetway::io
