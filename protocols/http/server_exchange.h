// ServerExchange: follows one HTTP/1 request to a server, and its response. It lets other protocols pass.
//
// Promises: it changes no byte, unless it was given a host. It keeps no body.
// Left to others: sockets, deadlines, and what a status says about the server.
#pragma once

#include "protocols/http/client.h"
#include "protocols/http/proxy_session.h"

namespace jetway::http {

class ServerExchange {
public:
    // A `host` that isn't empty replaces that of the request.
    explicit ServerExchange(const std::string& host)
        : request_("localhost", host), rewrites_(!host.empty()) {}

    // Returns what the server shall get instead of these bytes. The first call must have the method.
    std::optional<std::string> from_client(std::string_view bytes);
    void from_server(std::string_view bytes);
    void on_server_end();

    // The first bytes of the request, such as `GET /health HTTP/1.1`.
    const std::string& beginning() const { return beginning_; }
    bool only_reads() const { return method_ == "GET" || method_ == "HEAD"; }
    // That of the final response, or 0.
    unsigned status() const {
        return response_ && response_->has_head() ? response_->head().status : 0;
    }
    bool awaits_request() const {
        return response_ && !request_.has_whole_request() && status() == 0;
    }
    // True from the end of the request until the end of a complete response.
    bool awaits_response() const;

private:
    ProxySession request_;
    bool rewrites_;
    std::string method_;
    std::string beginning_;
    std::optional<ResponseReader> response_;  // only for HTTP/1
};

}  // namespace jetway::http
