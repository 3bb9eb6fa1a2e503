// Listener: accepts connections at an endpoint until it is destroyed.
//
// TCP: the host must be written as a number; for names see lookup.h. A port that is in use gives
// EADDRINUSE. After a restart the port can be used again at once.
//
// Unix sockets: missing folders are created. A socket file that no process listens on is replaced.
// If a process listens there, the error is EADDRINUSE and names the process. Anything else at that
// path gives EEXIST. The file has mode 0666, so everybody who can reach its folder can connect.
// Check Stream::peer_credentials to decide what they may do. The destructor removes the file. If the
// service manager listens there for this process, its socket is used, and the file stays
// (service_manager.h). Our own socket file comes back within a second if somebody deletes it.
//
// If the system has no more files or memory, the Listener stops accepting for 100 ms at a time. New
// connections wait in the kernel.
#pragma once

#include <sys/types.h>

#include <functional>
#include <memory>
#include <optional>

#include "base/result.h"
#include "runtime/io/files/deletion_watch.h"
#include "runtime/io/files/folder_rights.h"
#include "runtime/io/loop/handle.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/endpoint.h"
#include "runtime/io/sockets/stream.h"

namespace jetway::io {

// Says whether the kernel has IPv6, and whether a listener at :: also accepts IPv4 by default.
enum class Ipv6Support : std::uint8_t { none, separate, dual_stack };
Ipv6Support ipv6_support();

class Listener {
public:
    // `on_accept` may destroy the Listener. With `is_ipv6_only`, a listener at :: leaves the port
    // free for IPv4.
    static base::Result<std::unique_ptr<Listener>> open(
        Loop& loop, const Endpoint& at, std::function<void(std::unique_ptr<Stream>)> on_accept,
        bool is_ipv6_only = false);
    ~Listener();
    Listener(const Listener&) = delete;
    Listener& operator=(const Listener&) = delete;

    // Where it listens. If port 0 was asked for, this has the real one.
    const Endpoint& bound() const { return bound_; }
    // For Steering.
    int descriptor() const { return socket_; }
    // Leaves the last `files` file descriptors of the process to others: a connection that would
    // need one of them is closed at once.
    void leave_free(std::size_t files) { left_free_ = files; }
    // How often accepting had to pause, and why the last time.
    std::uint64_t pauses() const { return pauses_; }
    const base::Error& last_pause() const { return last_pause_; }

private:
    Listener(Loop& loop, int listening, Endpoint bound,
             std::function<void(std::unique_ptr<Stream>)> on_accept);
    void watch_socket();
    void keep_socket_file();
    void start();
    void accept_some();
    void pause(int error_number);
    void tell_no_files();

    Loop& loop_;
    int socket_;
    Endpoint bound_;
    std::function<void(std::unique_ptr<Stream>)> on_accept_;
    std::shared_ptr<bool> alive_;  // false once on_accept has destroyed this
    dev_t device_ = 0;             // these two identify the socket file
    ino_t inode_ = 0;
    std::size_t left_free_ = 0;
    std::uint64_t pauses_ = 0;
    base::Error last_pause_;
    Handle<uv_poll_s> poll_;
    Timer resume_;
    std::optional<FolderRights> folder_;  // of our own socket file
    Timer file_timer_;
    DeletionWatch file_watch_;
};

}  // namespace jetway::io
