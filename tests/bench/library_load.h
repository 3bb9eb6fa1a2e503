// The two programs of tests/bench/libraries share this. Their arguments are:
//
//     ROLE ROUTER NAME BYTES WIDTH COUNTERS INDEX
//
// WIDTH is the number of receivers, or of open requests. Each receiver counts its messages in the
// file COUNTERS, at INDEX.
#pragma once

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <cstdio>
#include <string>

namespace jetway::bench {

inline void require(bool condition, const char* what) {
    if (!condition) {
        std::fprintf(stderr, "load: %s failed\n", what);
        ::_exit(1);
    }
}

class LibraryLoad {
public:
    LibraryLoad(int count, char** words) {
        require(count == 8, "reading the arguments");
        role = words[1];
        router = words[2];
        name = words[3];
        bytes = std::stoul(words[4]);
        width = std::stoul(words[5]);
        void* file = ::mmap(nullptr, file_size, PROT_READ | PROT_WRITE, MAP_SHARED,
                            ::open(words[6], O_RDWR), 0);
        require(file != MAP_FAILED, "mapping the counters");
        counters_ = static_cast<Counter*>(file);
        own_ = counters_ + std::stoul(words[7]);
    }

    // A message of another size is a probe.
    void count(std::size_t size) const { ++(size == bytes ? own_->messages : own_->probes); }
    void count_missed(std::uint64_t missed) const {
        if (missed > 0) {
            own_->missed += missed;
        }
    }

    // Sends probes until so many receivers have got one.
    template <class Send>
    void probe(std::size_t receivers, const Send& send) const {
        for (std::size_t i = 0; i < receivers; ++i) {
            while (counters_[i].probes == 0) {
                send();
                ::usleep(20'000);
            }
        }
    }

    // `send` sends `batch` messages. At most 8 MB or 16,384 messages are on their way to the slowest
    // receiver, so no router has to drop any.
    template <class Send>
    [[noreturn]] void flood(std::size_t batch, const Send& send) const {
        const std::uint64_t window = std::min<std::size_t>(16'384, 8'000'000 / bytes);
        for (std::uint64_t sent = 0;; ::usleep(200)) {
            while (sent + batch <= slowest() + window) {
                for (const std::uint64_t end = slowest() + window; sent + batch <= end;
                     sent += batch) {
                    send();
                }
            }
        }
    }

    std::string role;
    std::string router;
    std::string name;
    std::size_t bytes = 0;
    std::size_t width = 0;

private:
    static constexpr std::size_t file_size = 4096;

    struct alignas(64) Counter {
        std::atomic<std::uint64_t> messages;
        std::atomic<std::uint64_t> missed;
        std::atomic<std::uint64_t> probes;
    };

    std::uint64_t slowest() const {
        std::uint64_t least = UINT64_MAX;
        for (std::size_t i = 0; i < width; ++i) {
            least = std::min<std::uint64_t>(least, counters_[i].messages);
        }
        return least;
    }

    Counter* counters_ = nullptr;
    Counter* own_ = nullptr;
};

}  // namespace jetway::bench
