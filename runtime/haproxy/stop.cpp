#include "runtime/haproxy/stop.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <optional>
#include <thread>

#include "runtime/io/loop/descriptor.h"

namespace jetway::haproxy {

namespace {

constexpr auto grace_period = std::chrono::seconds(2);
constexpr auto stop_timeout = std::chrono::seconds(15);
constexpr auto poll_interval = std::chrono::milliseconds(20);

// The process that listens at a socket. 0 if it is in another PID namespace, or can't be asked.
std::optional<pid_t> listener_of(const std::string& path) {
    sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
    path.copy(address.sun_path, sizeof address.sun_path - 1);
    const io::Descriptor socket(::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    if (socket.get() < 0) {
        return 0;
    }
    if (::connect(socket.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
        return errno == EAGAIN ? std::optional<pid_t>(0) : std::nullopt;
    }
    ucred peer{};
    socklen_t size = sizeof peer;
    return ::getsockopt(socket.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 ? peer.pid : 0;
}

}  // namespace

bool is_locked(const ingress::Folder& folder) {
    const io::Descriptor lock(::open(folder.lock().c_str(), O_RDONLY | O_CLOEXEC));
    return ::flock(lock.get(), LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
}

base::Result<int> take_lock(const ingress::Folder& folder) {
    io::Descriptor lock(::open(folder.lock().c_str(), O_RDWR | O_CREAT, 0600));
    if (lock.get() < 0 || ::flock(lock.get(), LOCK_EX | LOCK_NB) != 0) {
        const int error = errno;
        return base::Error{error == EWOULDBLOCK ? "EWOULDBLOCK" : "EIO",
                           "can't lock " + folder.lock() + ": " + std::strerror(error)};
    }
    return lock.release();
}

base::Result<void> stop(const ingress::Folder& folder) {
    const auto began = std::chrono::steady_clock::now();
    for (bool has_run = false;; has_run = true) {
        const std::optional<pid_t> master = listener_of(folder.master());
        if (!master && !listener_of(folder.admin()) && !is_locked(folder)) {
            if (has_run) {
                return {};
            }
            return base::Error{"no-haproxy", "no HAProxy runs with the folder " + folder.path};
        }
        const auto waited = std::chrono::steady_clock::now() - began;
        if (waited >= stop_timeout) {
            return base::Error{"ETIMEDOUT", "the HAProxy with the folder " + folder.path +
                                                " has not ended within 15 s"};
        }
        if (master.value_or(0) > 0 &&
            ::kill(*master, waited < grace_period ? SIGUSR1 : SIGTERM) != 0 && errno == EPERM) {
            return base::Error{"EPERM", "this user may not stop HAProxy"};
        }
        // HAProxy logs each signal, so they become rarer.
        std::this_thread::sleep_for(poll_interval + waited / 8);
    }
}

}  // namespace jetway::haproxy
