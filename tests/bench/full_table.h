// The CPU time and memory that a router needs to learn a whole mesh from one neighbour.
#pragma once

#include <cstddef>

namespace jetway::bench {

void print_full_table(std::size_t machines, std::size_t services);

}  // namespace jetway::bench
