// HttpCall: one request over HTTP, to a server on TCP or a Unix socket. Over TLS, the server may show
// any certificate, unless the request has `trust`.
//
// `on_done` gets the status of the answer. It is called exactly once, never from the constructor, and
// may destroy the HttpCall. The destructor cancels. Errors: those of io::Dialler and io::TlsStream,
// ETIMEDOUT, and those of http::ResponseReader.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "protocols/http/client.h"
#include "runtime/io/loop/timer.h"
#include "runtime/io/sockets/dialler.h"
#include "runtime/io/tls/tls_context.h"

namespace jetway::daemon {

class HttpCall final : private io::StreamHandler {
public:
    using Done = std::function<void(const base::Result<unsigned>& status)>;
    struct Request {
        io::Endpoint server{};
        bool tls = false;
        http::ClientRequest message{};
        std::size_t body_bytes_max = 0;  // of the answer; 0: its head is enough
        // For an answer without an end: only its head must come in time. This is called after the
        // head, and then for each piece of the body. It must not destroy the HttpCall.
        std::function<void(std::string_view piece)> on_body{};
        base::Bytes preface{};  // goes before TLS and HTTP
        std::shared_ptr<const io::TlsContext> trust{};
    };

    // The whole answer must come within `timeout`.
    HttpCall(io::Loop& loop, Request request, base::Duration timeout, Done on_done);
    // The same over `stream`, which leads to the server.
    HttpCall(io::Loop& loop, Request request, std::unique_ptr<io::Stream> stream,
             base::Duration timeout, Done on_done);

    bool has_connected() const { return stream_ != nullptr; }
    // The head of the answer. `on_body` and `on_done` may read it.
    bool has_head() const { return answer_.has_head(); }
    const http::HttpHead& head() const { return answer_.head(); }
    const std::string& body() const { return answer_.body(); }
    // The address of this machine that leads to the server; empty if it wasn't reached.
    std::string own_host() const;

private:
    void on_dialled(base::Result<std::unique_ptr<io::Stream>>& stream);
    void ask();
    base::Result<unsigned> outcome() const;
    void finish(const base::Result<unsigned>& result);

    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_writable() override {}
    void on_closed(const base::Error& why) override;

    io::Loop& loop_;
    const Request request_;
    Done on_done_;
    http::ResponseReader answer_;
    std::unique_ptr<io::Stream> stream_;
    std::optional<io::Dialler> dialler_;
    io::Timer limit_;
};

}  // namespace jetway::daemon
