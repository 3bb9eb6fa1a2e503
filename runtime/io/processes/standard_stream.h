// StandardStream: standard input and output of this process, as one Stream.
//
//     stdin ──thread──► ┌────────┐
//                       │ socket │ ◄──► Stream
//     stdout ◄─thread── └────────┘
//
// A plain file can't be polled, and a terminal's modes belong to everybody who uses it. So two
// threads read and write with plain calls. The end of stdin ends one direction. When our direction
// of the Stream ends, stdout is closed.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <thread>

#include "base/result.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/sockets/stream.h"

namespace jetway::io {

class StandardStream {
public:
    using Filter = std::function<std::string(std::string_view)>;

    // Call it once in a process. The output passes the filter, if there is one, and then an empty piece does.
    static base::Result<std::unique_ptr<StandardStream>> open(Loop& loop, Filter filter = {});
    // Waits until stdout has taken everything that was written. Close the Stream before.
    ~StandardStream();
    StandardStream(const StandardStream&) = delete;
    StandardStream& operator=(const StandardStream&) = delete;

    std::unique_ptr<Stream> take() { return std::move(stream_); }
    // Call it at the end of the Stream. Fails unless that is the true end of stdin.
    base::Result<void> check_input() const;
    // Waits as the destructor does. The error says why stdout has not taken everything.
    base::Result<void> finish();

private:
    StandardStream(std::unique_ptr<Stream> stream, int socket, Filter filter);

    std::unique_ptr<Stream> stream_;
    std::atomic<int> write_error_ = 0;
    std::shared_ptr<std::atomic<int>> read_error_ = std::make_shared<std::atomic<int>>(0);
    std::thread writer_;
};

}  // namespace jetway::io
