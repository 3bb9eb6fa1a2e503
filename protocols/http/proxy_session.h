// ProxySession: one client of the local proxy. The first byte shows which protocol it speaks.
//
//     SOCKS5, or CONNECT web:443 ──► target() ──► on_opened() ──► a tunnel
//     GET http://web/path ─────────► target() ──► one request and its response ──► closed
//                                                          └── 101 ──► a tunnel
//
// Promises: outside a tunnel, the service gets exactly one request, in framing that is written
// here. Later bytes may be meant for another host, so they are dropped, and both sides are told
// `Connection: close`. A request in origin form, which any web page can cause, has no target.
// Left to the caller: to resolve the target, the rights, and the deadline of the handshake.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/result.h"
#include "protocols/http/socks.h"

namespace jetway::http {

class ProxySession {
public:
    static constexpr std::size_t head_bytes_max = std::size_t{32} << 10U;
    static constexpr std::size_t fields_max = 256;

    ProxySession();
    // For a client that has connected to this service itself, and so sends its request in origin form.
    // A `host` that isn't empty replaces that of the request.
    explicit ProxySession(std::string service, std::string host = {});
    ~ProxySession();

    // Both take bytes that are cut anywhere. After an error, only call refusal().
    base::Result<void> from_client(std::string_view bytes);
    base::Result<void> from_service(std::string_view bytes);
    // The service has accepted the connection.
    void on_opened();

    const std::optional<ProxyTarget>& target() const { return target_; }
    std::string take_for_client() { return std::exchange(to_client_, {}); }
    std::string take_for_service() { return std::exchange(to_service_, {}); }

    std::string_view method() const;
    bool has_whole_request() const;
    // From now on, the client's bytes pass unchanged.
    bool is_tunnel() const;
    // From now on, the service's bytes pass unchanged, and it is too late for refusal().
    bool is_answered() const { return is_answered_; }
    // The last bytes for the client: the status or SOCKS reply that fits the error's code.
    std::string refusal(const base::Error& why);

private:
    class Message;

    base::Result<void> read_socks(std::string_view& bytes);
    base::Result<void> read_request(std::string_view& bytes);
    base::Result<void> on_request_head();
    base::Result<void> on_response_head();
    base::Result<void> set_target(ProxyTarget target);

    std::string service_;
    std::string host_;
    std::optional<SocksHandshake> socks_;
    std::unique_ptr<Message> request_;
    std::unique_ptr<Message> response_;
    std::optional<ProxyTarget> target_;
    std::string to_client_;
    std::string to_service_;
    bool is_connect_ = false;  // by SOCKS or HTTP
    bool has_switched_ = false;
    bool has_dropped_bytes_ = false;
    bool is_answered_ = false;
};

}  // namespace jetway::http
