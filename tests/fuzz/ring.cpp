// A writer that keeps no rule changes a ring between the reader's steps. The reader must stay inside
// the memory, and go on from its own position.
#include <vector>

#include "runtime/io/sockets/ring_memory.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/targets.h"

namespace jetway::fuzz {

void ring(base::ByteView bytes) {
    constexpr std::size_t header = io::RingMemory::header_bytes;
    Input input(bytes);
    const std::size_t capacity = std::size_t{1} << input.below(10);
    base::Bytes memory(header + capacity);
    io::RingMemory reader(memory);
    std::uint32_t position = 0;
    while (!input.empty()) {
        const std::size_t step = input.below(4);
        if (step == 0) {  // a byte of one of the four words
            const std::size_t word = 128 * input.below(4);
            const std::size_t at = word + input.below(4);
            memory[at] = input.byte();
        } else if (step == 1) {
            const std::uint32_t written = position + input.pair() % (2 * capacity + 1);
            std::memcpy(memory.data(), &written, sizeof written);
        } else if (step == 2) {
            const std::size_t at = input.pair() % capacity;
            memory[header + at] = input.byte();
        } else if (const std::optional<std::size_t> available = reader.available()) {
            ensure(*available <= capacity, "a ring has no more bytes than room");
            base::Bytes taken(1 + capacity);
            taken.resize(*available - input.pair() % (*available + 1));
            reader.take(taken);
            for (const std::uint8_t byte : taken) {
                ensure(byte == memory[header + position++ % capacity], "bytes come in order");
            }
        }
    }
}

}  // namespace jetway::fuzz
