// HttpConnection: a client's connection at a server inside this program: the socket of an HttpSession.
//
//     on_request ──► answer(), at once or later ──► on_request … ──► on_end
//
// on_end is called once, when the connection is over. It may destroy the HttpConnection, and so may
// nothing else during a callback.
#pragma once

#include <functional>
#include <memory>

#include "protocols/http/http.h"
#include "runtime/daemon/clients.h"
#include "runtime/io/loop/timer.h"

namespace jetway::daemon {

class HttpConnection final : private io::StreamHandler {
public:
    struct Events {
        std::function<void(const http::HttpRequest&)> on_request;
        std::function<void(bool stalled)> on_end;  // stalled: the client didn't read its answer
        bool ends_on_hang_up = false;              // also while a request waits for its answer
    };

    // `patience`: for a client that doesn't read.
    HttpConnection(io::Loop& loop, std::unique_ptr<io::Stream> stream,
                   http::HttpSession::Limits limits, base::Duration patience, Events events);

    const io::Stream& stream() const { return stream_.get(); }
    // When the client last began to wait or to ask.
    base::Instant since() const { return session_.since(); }
    // Gives the session the answer that it waits for. The answer is written in a later turn of the
    // loop, because the session may be in the middle of this one.
    void answer(const http::HttpResponse& response);
    // Sends the interim response 100, unless an earlier response is still being written.
    void send_continue();
    // Closes it once everything is written. on_end isn't called.
    void leave() { stream_.end(); }

private:
    void flush();

    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_writable() override { flush(); }
    void on_closed(const base::Error& /*why*/) override { events_.on_end(false); }

    io::Loop& loop_;
    Events events_;
    ClientStream stream_;
    http::HttpSession session_;
    io::Timer timer_;
};

}  // namespace jetway::daemon
