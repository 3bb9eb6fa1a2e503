// Ring: shared memory in which the peer of a Unix socket continues its bytes, so that it needs no
// system call for each write. Only for SocketStream.
//
// This side makes and seals the memory, and so takes no descriptor from the peer. The *bell* is a
// pair of sockets, over which each side wakes the other. The peer ends the ring by closing its bell.
#pragma once

#include <memory>

#include "runtime/io/loop/descriptor.h"
#include "runtime/io/loop/loop_state.h"
#include "runtime/io/sockets/ring_memory.h"

namespace jetway::io {

class Ring {
public:
    static constexpr std::size_t data_bytes = std::size_t{1} << 20U;
    static constexpr std::size_t rings_max = 32;
    static constexpr std::size_t files_left_free = 64;  // connections matter more than rings

    using OnBell = void (*)(void* owner);

    // Writes `frame` to the socket, together with the peer's descriptors. Returns null, and has
    // written nothing, if the loop has too many rings or the system refuses.
    static std::shared_ptr<Ring> offer(LoopState& loop, int socket, base::ByteView frame,
                                       OnBell on_bell, void* owner);
    ~Ring();
    Ring(const Ring&) = delete;
    Ring& operator=(const Ring&) = delete;

    // While it is watched, `on_bell` is called once in each turn until answer_bell().
    void watch(bool is_watched);
    // Returns false if the peer has ended the ring. Take all that is available afterwards.
    bool answer_bell();
    // False until the peer's earlier bytes have been read from the socket.
    bool is_next(int socket);

    std::optional<std::size_t> available() const { return memory_.available(); }
    void take(std::span<std::uint8_t> into);

private:
    Ring(LoopState& loop, std::span<std::uint8_t> mapping, int bell, OnBell on_bell, void* owner);

    LoopState& loop_;
    std::span<std::uint8_t> mapping_;
    RingMemory memory_;
    Descriptor bell_;
    Handle<uv_poll_s> poll_;
    OnBell on_bell_;
    void* owner_;
    bool has_begun_ = false;
};

}  // namespace jetway::io
