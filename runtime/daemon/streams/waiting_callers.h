// WaitingCallers: the connections of streamed calls whose handler has not begun yet, by their tickets
// (router::CallTickets).
//
// A caller sends nothing while it waits. It closes the connection when its request has failed.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "runtime/io/sockets/stream.h"

namespace jetway::daemon {

class WaitingCallers {
public:
    using OnLeft = std::function<void(const std::string& ticket)>;
    explicit WaitingCallers(OnLeft on_left) : on_left_(std::move(on_left)) {}

    void add(const std::string& ticket, std::unique_ptr<io::Stream> socket);
    // Null if that caller has left.
    std::unique_ptr<io::Stream> take(const std::string& ticket);

private:
    struct Caller final : io::StreamHandler {
        Caller(WaitingCallers& callers, std::string key) : of(callers), ticket(std::move(key)) {}
        void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
        void on_writable() override {}
        void on_closed(const base::Error& why) override;

        WaitingCallers& of;
        std::string ticket;
        std::unique_ptr<io::Stream> socket;
    };

    OnLeft on_left_;
    std::map<std::string, Caller> all_;
};

}  // namespace jetway::daemon
