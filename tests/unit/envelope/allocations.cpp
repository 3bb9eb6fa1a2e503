#include "tests/unit/envelope/allocations.h"

#include <cstdlib>
#include <new>

namespace {
std::size_t calls = 0;
std::size_t total = 0;
}  // namespace

namespace jetway::test {
Allocations allocations() {
    return {.calls = calls, .bytes = total};
}
}  // namespace jetway::test

// AddressSanitizer has its own version of this one, which wouldn't match `delete` below.
void* operator new(std::size_t size, const std::nothrow_t&) noexcept {
    ++calls;
    total += size;
    return std::malloc(size == 0 ? 1 : size);
}

void* operator new(std::size_t size) {
    if (void* at = operator new(size, std::nothrow)) {
        return at;
    }
    throw std::bad_alloc();
}

void operator delete(void* at) noexcept {
    std::free(at);
}
void operator delete(void* at, std::size_t) noexcept {
    std::free(at);
}
