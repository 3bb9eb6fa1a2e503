// Command: one command to a socket of HAProxy, and its answer.
//
// `on_done` gets everything that HAProxy said. It is called exactly once, never from the constructor,
// and may destroy the Command. The destructor cancels. Errors: those of io::Dialler, and
// ETIMEDOUT.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/dialler.h"

namespace jetway::haproxy {

class Command final : private io::StreamHandler {
public:
    using Done = std::function<void(base::Result<std::string> answer)>;

    Command(io::Loop& loop, const std::string& socket, std::string command, Done on_done);

private:
    void finish(base::Result<std::string> answer);

    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_writable() override {}
    void on_closed(const base::Error& why) override;

    std::string command_;
    std::string answer_;
    Done on_done_;
    std::unique_ptr<io::Stream> stream_;
    io::Dialler dialler_;
    io::Timer limit_;
};

}  // namespace jetway::haproxy
