// Shared memory that takes the place of the socket while a client writes often (docs/protocol.md, "RING").
#pragma once

#include <sys/mman.h>
#include <sys/stat.h>

#include <algorithm>
#include <atomic>
#include <cstdint>

#include "jetway/detail/call.h"
#include "jetway/detail/socket.h"

namespace jetway::detail {

// Bytes belong to the router once they are committed: it reads them even if this process is killed.
// A write needs a system call only if the router sleeps. The owner's lock protects all methods.
class Ring {
public:
    Ring() = default;
    Ring(const Ring&) = delete;
    Ring& operator=(const Ring&) = delete;
    ~Ring() { close(); }

    bool is_open() const { return shared_ != nullptr; }
    // It is readable when the router has made room, or has gone.
    int bell() const { return bell_.get(); }

    // Counts a write to the socket. Returns true if it is time to ask the router for a ring.
    bool is_wanted(Time now) {
        if (writes_++ == 0 || now >= review_at_) {
            writes_ = 1;
            review_at_ = now + review_interval;
        }
        return writes_ == writes_min;
    }

    // Takes what the router has offered. If that fails, the socket stays in use.
    void open(const Descriptor& memory, Descriptor bell, Time now) {
        struct stat file {};
        if (is_open() || ::fstat(memory.get(), &file) != 0 ||
            static_cast<std::size_t>(file.st_size) <= sizeof(Shared)) {
            return;
        }
        const auto size = static_cast<std::size_t>(file.st_size);
        void* mapping = ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED, memory.get(), 0);
        if (mapping == MAP_FAILED) {
            return;
        }
#ifdef MADV_DONTFORK
        ::madvise(mapping, size, MADV_DONTFORK);
#endif
        shared_ = static_cast<Shared*>(mapping);
        capacity_ = size - sizeof(Shared);
        bell_ = std::move(bell);
        written_ = read_ = 0;
        writes_ = 0;
        review_at_ = now + review_interval;
    }

    // Ends a ring that is empty and little used. Call it at review_at().
    void review(Time now) {
        if (is_open() && now >= review_at_) {
            review_at_ = now + review_interval;
            if (std::exchange(writes_, 0) < writes_min / 2 && has_room(capacity_)) {
                close();
            }
        }
    }
    Time review_at() const {
        return is_open() ? review_at_ : Time::max();
    }

    void close() {
        if (is_open()) {
            ::munmap(std::exchange(shared_, nullptr), sizeof(Shared) + capacity_);
            ::shutdown(bell_.get(), SHUT_RDWR);  // a child of fork() may have a copy
            bell_ = {};
        }
    }

    bool has_room(std::size_t size) {
        if (room() < size) {
            read_ = shared_->read;
        }
        return room() >= size;
    }
    // Needs has_room().
    void put(const std::uint8_t* bytes, std::size_t size) {
        auto* data = reinterpret_cast<std::uint8_t*>(shared_ + 1);
        const std::size_t at = written_ & (capacity_ - 1);
        const std::size_t first = std::min(size, capacity_ - at);
        std::memcpy(data + at, bytes, first);
        if (first < size) {
            std::memcpy(data, bytes + first, size - first);
        }
        written_ += static_cast<std::uint32_t>(size);
    }
    void commit() {
        constexpr std::uint8_t any = 0;
        ++writes_;
        shared_->written = written_;
        if (shared_->reader_waits != 0 && shared_->reader_waits.exchange(0) != 0) {
            write_some(bell_, &any, 1);  // if the router has gone, the socket says so
        }
    }

    // Like write_some() on a socket. After EAGAIN, wait for bell(), and call answer_bell().
    ssize_t write(const std::uint8_t* bytes, std::size_t size) {
        if (!has_room(size) && room() == 0) {
            shared_->writer_waits = 1;
            if (!has_room(1)) {
                errno = EAGAIN;
                return -1;
            }
        }
        size = std::min(size, room());
        put(bytes, size);
        commit();
        return static_cast<ssize_t>(size);
    }
    // Returns false if the router has ended the ring.
    bool answer_bell() const {
        char rings[64];
        const ssize_t count = ::recv(bell_.get(), rings, sizeof rings, 0);
        return count > 0 || (count < 0 && errno == EAGAIN);
    }

private:
    static constexpr Duration review_interval = std::chrono::seconds(1);
    static constexpr std::uint64_t writes_min = 512;  // in that time

    // The bytes follow it.
    struct alignas(4096) Shared {
        alignas(128) std::atomic<std::uint32_t> written;
        alignas(128) std::atomic<std::uint32_t> read;
        alignas(128) std::atomic<std::uint32_t> reader_waits;
        alignas(128) std::atomic<std::uint32_t> writer_waits;
    };

    std::size_t room() const {
        return capacity_ - std::min<std::size_t>(written_ - read_, capacity_);
    }

    Shared* shared_ = nullptr;
    std::size_t capacity_ = 0;
    Descriptor bell_;
    std::uint32_t written_ = 0;
    std::uint32_t read_ = 0;  // when it was last looked at
    std::uint64_t writes_ = 0;
    Time review_at_{};
};

}  // namespace jetway::detail
