// WaitingCallers: the connections of streamed calls whose handler has not begun yet.
//
// Each one is found by its ticket, which is secret and works once. A caller sends nothing while it
// waits. It closes the connection when its request has failed.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "runtime/io/stream.h"
#include "runtime/io/timer.h"

namespace jetway::daemon {

class WaitingCallers {
public:
    explicit WaitingCallers(io::Loop& loop) : loop_(loop) {}

    void add(const std::string& ticket, std::string owner, std::unique_ptr<io::Stream> socket);

    struct Caller {
        std::string owner{};
        std::unique_ptr<io::Stream> socket{};  // null if the ticket is unknown
    };
    Caller take(const std::string& ticket);
    void reset_all(const base::Error& why);

    std::size_t size() const { return all_.size(); }
    std::size_t count(const std::string& owner) const;

private:
    struct Entry final : io::StreamHandler {
        Entry(WaitingCallers& callers, std::string key, Caller waiting);
        void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
        void on_writable() override {}
        void on_closed(const base::Error& why) override { end(why); }
        void end(const base::Error& why);

        WaitingCallers& of;
        std::string ticket;
        Caller caller;
        io::Timer deadline;
    };

    io::Loop& loop_;
    std::map<std::string, std::unique_ptr<Entry>> all_;
    std::map<std::string, std::size_t> owners_;
};

}  // namespace jetway::daemon
