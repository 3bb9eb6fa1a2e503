#include "runtime/io/sockets/ring.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>

#include "base/ensure.h"
#include "runtime/io/files/file.h"

namespace jetway::io {
namespace {

constexpr std::size_t ring_bytes = RingMemory::header_bytes + Ring::data_bytes;

// A Unix socket takes a frame of a few bytes whole, or not at all.
bool send_descriptors(int socket, base::ByteView frame, const std::array<int, 2>& descriptors) {
    alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof descriptors)> control{};
    iovec bytes{.iov_base = const_cast<std::uint8_t*>(frame.data()), .iov_len = frame.size()};
    msghdr message{};
    message.msg_iov = &bytes;
    message.msg_iovlen = 1;
    message.msg_control = control.data();
    message.msg_controllen = control.size();
    auto* rights = reinterpret_cast<cmsghdr*>(control.data());
    rights->cmsg_level = SOL_SOCKET;
    rights->cmsg_type = SCM_RIGHTS;
    rights->cmsg_len = CMSG_LEN(sizeof descriptors);
    std::memcpy(CMSG_DATA(rights), descriptors.data(), sizeof descriptors);
    return ::sendmsg(socket, &message, MSG_DONTWAIT | MSG_NOSIGNAL) > 0;
}

}  // namespace

std::shared_ptr<Ring> Ring::offer(LoopState& loop, int socket, base::ByteView frame, OnBell on_bell,
                                  void* owner) {
    if (loop.rings >= rings_max) {
        return nullptr;
    }
    // Without the seals, the peer could shrink the file, and the next read would end this process.
    const Descriptor file(::memfd_create("jetway-ring", MFD_CLOEXEC | MFD_ALLOW_SEALING));
    std::array<int, 2> ends{};
    if (file.get() < 0 ||
        static_cast<std::size_t>(file.get()) + files_left_free >= most_open_files() ||
        ::ftruncate(file.get(), ring_bytes) != 0 ||
        ::fcntl(file.get(), F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) != 0 ||
        ::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends.data()) != 0) {
        return nullptr;
    }
    Descriptor own_bell(ends[0]);
    const Descriptor peer_bell(ends[1]);
    void* mapping = ::mmap(nullptr, ring_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, file.get(), 0);
    if (mapping == MAP_FAILED) {
        return nullptr;
    }
    const std::shared_ptr<Ring> ring(new Ring(loop,
                                              {static_cast<std::uint8_t*>(mapping), ring_bytes},
                                              own_bell.release(), on_bell, owner));
    return ring->poll_ && send_descriptors(socket, frame, {file.get(), peer_bell.get()}) ? ring
                                                                                         : nullptr;
}

Ring::Ring(LoopState& loop, std::span<std::uint8_t> mapping, int bell, OnBell on_bell, void* owner)
    : loop_(loop),
      mapping_(mapping),
      memory_(mapping),
      bell_(bell),
      on_bell_(on_bell),
      owner_(owner) {
    ++loop_.rings;
    if (auto poll = std::make_unique<uv_poll_t>(); uv_poll_init(&loop.uv, poll.get(), bell) == 0) {
        poll->data = this;
        poll_.reset(poll.release());
    }
}

Ring::~Ring() {
    --loop_.rings;
    ::munmap(mapping_.data(), mapping_.size());
}

void Ring::watch(bool is_watched) {
    const auto ready = [](uv_poll_t* poll, int status, int /*events*/) {
        auto* self = static_cast<Ring*>(poll->data);
        if (status < 0) {
            self->watch(true);  // libuv has stopped, but the ring may need several turns
        }
        self->on_bell_(self->owner_);  // may destroy this
    };
    const int status =
        is_watched ? uv_poll_start(poll_.get(), UV_READABLE, ready) : uv_poll_stop(poll_.get());
    ensure(status == 0, "a bell can be polled");
}

bool Ring::answer_bell() {
    std::array<char, 64> rings;
    const ssize_t count = ::recv(bell_.get(), rings.data(), rings.size(), 0);
    const bool is_open = count > 0 || (count < 0 && errno == EAGAIN);
    memory_.ask_for_bell();
    return is_open;
}

bool Ring::is_next(int socket) {
    int unread = 0;
    has_begun_ = has_begun_ || ::ioctl(socket, FIONREAD, &unread) != 0 || unread == 0;
    return has_begun_;
}

void Ring::take(std::span<std::uint8_t> into) {
    if (memory_.take(into)) {
        static_cast<void>(::send(bell_.get(), "", 1, MSG_NOSIGNAL));
    }
}

}  // namespace jetway::io
