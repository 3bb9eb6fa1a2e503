// BenchSocket: the connection of `jetway bench`, a plain non-blocking socket.
//
// It is faster than client::Client, because its own time is part of every figure that it measures.
// The same code also measures jetway-relay, which has no HELLO. It does not answer PING.
//
// Every wait has a timeout. Error codes: `no-router` (not reached, or gone), `timeout`,
// `bad-frame`, and those of GOODBYE.
#pragma once

#include <unistd.h>

#include <chrono>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "base/time.h"
#include "envelope/frame.h"
#include "envelope/hello.h"
#include "runtime/io/sockets/endpoint.h"

namespace jetway::cli {

inline base::Instant bench_now() {
    return base::Instant(std::chrono::steady_clock::now().time_since_epoch());
}

class BenchSocket {
public:
    static base::Result<BenchSocket> connect(const io::Endpoint& to, base::Duration timeout);

    BenchSocket(BenchSocket&& other) noexcept { *this = std::move(other); }
    BenchSocket& operator=(BenchSocket&& other) noexcept {
        std::swap(fd_, other.fd_);
        std::swap(address_, other.address_);
        std::swap(reader_, other.reader_);
        std::swap(buffer_, other.buffer_);
        return *this;
    }
    ~BenchSocket();

    // Exchanges HELLO and attaches these services. Blocking.
    base::Result<void> greet(const std::vector<std::string>& services, base::Duration timeout);

    // `client-…@machine`, as the router has named it. With a relay, the text from set_address().
    const std::string& address() const { return address_; }
    void set_address(std::string address) { address_ = std::move(address); }
    std::string machine() const;

    int fd() const { return fd_; }

    // Returns how many bytes the system took; 0 if its buffer is full.
    base::Result<std::size_t> write_some(base::ByteView bytes);

    // Blocking.
    base::Result<void> write_all(base::ByteView bytes, base::Duration timeout);

    // Reads once and calls on_frame(const envelope::Frame&) for each frame. False if there was
    // nothing to read.
    template <typename OnFrame>
    base::Result<bool> read_frames(OnFrame&& on_frame) {
        const base::Result<std::size_t> got = read_some();
        if (!got) {
            return got.error();
        }
        if (*got == 0) {
            return false;
        }
        if (reader_.feed({buffer_.data(), *got}, nullptr, on_frame) != envelope::FrameFault::none) {
            return base::Error{"bad-frame", "what came was no frame"};
        }
        return true;
    }

    // Reads frames until `on_frame` returns false. Blocking.
    base::Result<void> read_until(const std::function<bool(const envelope::Frame&)>& on_frame,
                                  base::Duration timeout);

private:
    explicit BenchSocket(int fd);
    base::Result<std::size_t> read_some();  // into buffer_; 0 if there is nothing

    int fd_ = -1;
    std::string address_;
    envelope::FrameReader reader_{std::uint32_t{64} << 20U};
    base::Bytes buffer_;
};

}  // namespace jetway::cli
