// ServerConnection: a connection to a server with slots. The caller's byte stream uses it through
// stream(). With `finishes`, it hides the caller's hang-up, and reads the rest of the response itself.
#pragma once

#include <functional>

#include "protocols/http/server_exchange.h"
#include "runtime/io/sockets/stream.h"

namespace jetway::daemon {

class ServerConnection final : public std::enable_shared_from_this<ServerConnection>,
                               private io::StreamHandler {
public:
    struct Options {
        bool is_http = true;
        std::string host{};  // see ServerExchange
        bool finishes = false;
        std::function<void()> on_ended = [] {};  // the server has closed; it must not destroy this
    };
    ServerConnection(std::unique_ptr<io::Stream> server, Options options);

    // Call it once. The result keeps this object alive.
    std::unique_ptr<io::Stream> stream();

    const http::ServerExchange& exchange() const { return exchange_; }
    bool has_caller_hung_up() const { return has_caller_hung_up_; }  // before the server's end
    bool must_finish() const {
        return options_.finishes && !has_ended_ && exchange_.awaits_response();
    }

private:
    class CallerSide;

    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    std::size_t read_bytes_max() const override {
        return above() != nullptr ? above()->read_bytes_max() : SIZE_MAX;
    }
    void on_writable() override;
    bool on_end() override;
    bool takes_last_bytes() const override {
        return above() != nullptr && above()->takes_last_bytes();
    }
    void on_closed(const base::Error& why) override;
    io::StreamHandler* above() const;

    std::unique_ptr<io::Stream> server_;
    Options options_;
    http::ServerExchange exchange_{options_.host};
    CallerSide* caller_ = nullptr;
    bool has_ended_ = false;
    bool has_caller_hung_up_ = false;
    bool hides_hang_up_ = false;
};

}  // namespace jetway::daemon
