// The benchmark programs share these blocking sockets, this stopwatch and this line of results.
// An error ends the program.
#pragma once

#include <err.h>
#include <netinet/in.h>
#include <netinet/tcp.h>

#include <cinttypes>
#include <cstdio>
#include <span>

#include "base/address.h"
#include "cli/bench/load.h"

namespace jetway::bench {

template <typename Value>
Value value_of(base::Result<Value> result) {
    if (!result) {
        errx(1, "%s", result.error().detail.c_str());
    }
    return std::move(*result);
}

// The text is tcp://IP:PORT or unix://PATH.
inline io::SocketAddress address_of(const std::string& text) {
    const base::Address address = value_of(base::parse_address(text));
    if (address.is_unix_socket()) {
        return value_of(io::unix_address(address.path));
    }
    const auto found = io::numeric_addresses(io::Endpoint::tcp(address.host, address.port));
    if (found.empty()) {
        errx(1, "%s: the host must be an IP address", text.c_str());
    }
    return found.front();
}

inline int new_socket(const io::SocketAddress& address) {
    const int fd = socket(address.family(), SOCK_STREAM, 0);
    if (fd < 0) {
        err(1, "socket");
    }
    const int on = 1;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));  // accepted sockets inherit it
    return fd;
}

inline int dial(const io::SocketAddress& address) {
    const int fd = new_socket(address);
    if (connect(fd, address.get(), address.length) != 0) {
        err(1, "connect to %s", address.endpoint().text().c_str());
    }
    return fd;
}

inline int listen_at(const io::SocketAddress& address) {
    const int fd = new_socket(address);
    const int on = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    if (bind(fd, address.get(), address.length) != 0 || listen(fd, 1024) != 0) {
        err(1, "listen at %s", address.endpoint().text().c_str());
    }
    return fd;
}

// A blocking socket takes all bytes in one call, unless its connection ends.
inline void write_all(int fd, base::ByteView bytes) {
    if (send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL) != std::ssize(bytes)) {
        err(1, "write");
    }
}

// Returns the part of `space` that it has filled. With MSG_WAITALL, that is all of it.
inline base::ByteView receive(int fd, std::span<std::uint8_t> space, int flags = 0) {
    const ssize_t got = recv(fd, space.data(), space.size(), flags);
    if (got < (flags == MSG_WAITALL ? std::ssize(space) : 1)) {
        errx(1, "the connection has ended");
    }
    return space.first(static_cast<std::size_t>(got));
}

using Seconds = std::chrono::duration<double>;

struct Stopwatch {
    base::Instant start = cli::bench_now();

    base::Duration elapsed() const { return cli::bench_now() - start; }
};

// Prints one line of JSON. The rate is per second, and the percentiles are in microseconds.
inline void print_results(std::uint64_t count, Seconds took, const cli::Latencies& times = {}) {
    std::printf("{\"count\": %" PRIu64 ", \"rate\": %f, \"p50\": %f, \"p99\": %f}\n", count,
                static_cast<double>(count) / took.count(),
                Seconds(times.percentile(0.5)).count() * 1e6,
                Seconds(times.percentile(0.99)).count() * 1e6);
}

// Repeats an operation until the time is over, and prints the results.
inline void repeat(Seconds length, const std::function<void()>& operation) {
    cli::Latencies times;
    const Stopwatch watch;
    base::Duration took{};
    while (took < length) {
        operation();
        const base::Duration before = std::exchange(took, watch.elapsed());
        times.add(took - before);
    }
    print_results(times.count(), took, times);
}

}  // namespace jetway::bench
