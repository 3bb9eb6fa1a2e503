// MemoryShares: limits the memory that connections use for something. They are counted in groups.
// When a group uses too much, the connection that uses most of it must be closed.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include "terminal/terminal.h"

namespace jetway::router {

using terminal::TerminalId;

class MemoryShares {
public:
    // The connection uses `bytes` now; 0 if none. If its group then uses more than `most`, the
    // result is the connection to close, else 0.
    TerminalId note(TerminalId id, const std::string& group, std::size_t bytes, std::size_t most);

private:
    struct Row {
        std::string group;
        std::size_t bytes = 0;
    };
    std::map<TerminalId, Row> rows_;
    std::map<std::string, std::size_t> sums_;
};

}  // namespace jetway::router
