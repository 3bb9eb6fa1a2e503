// jetway-stream-load: loads for byte streams. It speaks plain TCP, so it measures everything that
// passes on connections.
//
//     serve         the other end of all loads
//     throughput    counts the bytes that arrive
//     round-trips   64 bytes and back, on one connection
//     connections   connects, one round trip, closes
//     idle          opens connections, prints "open", and keeps them until its input ends
//
// The first byte on each connection tells the server what to do: return all bytes at once, or count
// them and return the count at the end. All calls block, and each connection has its own thread.
#include <CLI/CLI.hpp>
#include <array>
#include <atomic>
#include <thread>

#include "tests/bench/load.h"

namespace {

using namespace jetway;
using namespace jetway::bench;

constexpr std::uint8_t echo = 'e';
constexpr std::uint8_t count = 'c';
constexpr std::size_t piece = std::size_t{64} << 10U;
constexpr std::size_t connections_at_once = 8;

// A connection that breaks doesn't end the server.
void answer(int fd) {
    base::Bytes buffer(piece);
    std::uint8_t what = 0;
    std::uint64_t sum = 0;
    for (ssize_t got = recv(fd, &what, 1, 0); got > 0;) {
        got = recv(fd, buffer.data(), buffer.size(), 0);
        if (got > 0 && what == echo) {
            got = send(fd, buffer.data(), static_cast<std::size_t>(got), MSG_NOSIGNAL);
        } else if (got > 0) {
            sum += static_cast<std::uint64_t>(got);
        }
    }
    if (what == count) {
        base::write_be(buffer.data(), sum);
        send(fd, buffer.data(), sizeof(sum), MSG_NOSIGNAL);
    }
    close(fd);
}

[[noreturn]] void serve(int listener) {
    for (;;) {
        const int fd = accept(listener, nullptr, nullptr);
        if (fd < 0) {
            err(1, "accept");
        }
        std::thread(answer, fd).detach();
    }
}

int open_stream(const io::SocketAddress& address, std::uint8_t what) {
    const int fd = dial(address);
    write_all(fd, {&what, 1});
    return fd;
}

void round_trip(int fd) {
    std::array<std::uint8_t, 64> bytes{};
    write_all(fd, bytes);
    receive(fd, bytes, MSG_WAITALL);
}

// Returns how many bytes have arrived.
std::uint64_t pour(const io::SocketAddress& address, Seconds length) {
    const Stopwatch watch;
    const int fd = open_stream(address, count);
    base::Bytes bytes(piece);
    while (watch.elapsed() < length) {
        write_all(fd, bytes);
    }
    shutdown(fd, SHUT_WR);
    receive(fd, {bytes.data(), sizeof(std::uint64_t)}, MSG_WAITALL);
    close(fd);
    return base::read_be<std::uint64_t>(bytes.data());
}

// Returns how many connections it has made.
std::uint64_t reconnect(const io::SocketAddress& address, Seconds length) {
    std::uint64_t made = 0;
    for (const Stopwatch watch; watch.elapsed() < length; ++made) {
        const int fd = open_stream(address, echo);
        round_trip(fd);
        close(fd);
    }
    return made;
}

// Prints the rate of what all threads have counted.
void in_threads(std::size_t threads, const std::function<std::uint64_t()>& work) {
    std::atomic<std::uint64_t> sum = 0;
    std::vector<std::thread> running(threads);
    const Stopwatch watch;
    for (std::thread& each : running) {
        each = std::thread([&] { sum += work(); });
    }
    for (std::thread& each : running) {
        each.join();
    }
    print_results(sum, watch.elapsed());
}

void idle(const io::SocketAddress& address, std::size_t connections) {
    for (std::size_t i = 0; i < connections; ++i) {
        round_trip(open_stream(address, echo));
    }
    std::puts("open");
    std::fflush(stdout);
    while (std::getchar() != EOF) {
    }
}

}  // namespace

int main(int argc, char** argv) {
    std::string load;
    std::string where;
    std::size_t connections = 1;
    double seconds = 1;
    CLI::App app("Loads for byte streams");
    app.add_option("LOAD", load)
        ->required()
        ->check(CLI::IsMember({"serve", "throughput", "round-trips", "connections", "idle"}));
    app.add_option("ADDRESS", where)->required();
    app.add_option("CONNECTIONS", connections, "of throughput and idle");
    app.add_option("--seconds", seconds);
    CLI11_PARSE(app, argc, argv);
    const io::SocketAddress address = address_of(where);
    const Seconds length(seconds);
    if (load == "serve") {
        serve(listen_at(address));
    } else if (load == "throughput") {
        in_threads(connections, [&] { return pour(address, length); });
    } else if (load == "round-trips") {
        repeat(length, [fd = open_stream(address, echo)] { round_trip(fd); });
    } else if (load == "connections") {
        in_threads(connections_at_once, [&] { return reconnect(address, length); });
    } else {
        idle(address, connections);
    }
}
