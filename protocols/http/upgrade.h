// The HTTP exchange that starts a WebSocket (RFC 6455, section 4), for both sides.
//
//   client                                     server
//   GET /path, key, subprotocol jetway.1  -->  checks the request
//                                         <--  101 and the key's digest, or a refusal with a reason
//
// Promises: a request has at most 8 KiB. Web pages of other origins get 403. Every refusal says
// what was expected. Left to others: sockets, and time limits.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/random.h"
#include "base/result.h"
#include "protocols/http/client.h"
#include "protocols/http/http_head.h"

namespace jetway::http {

inline constexpr std::string_view websocket_subprotocol = "jetway.1";
// The messages carry a TLS connection, and that carries the frames.
inline constexpr std::string_view tls_subprotocol = "jetway-tls.1";

// The answer to a Sec-WebSocket-Key (RFC 6455, section 4.2.2).
std::string websocket_accept(std::string_view key);

// The listener's side.
class UpgradeServer {
public:
    enum class State { reading, upgraded, refused };

    struct Policy {
        std::string path = "/";  // the only path that is served, with any query
        // Which web pages may connect, by the Origin field of their browser. Without this check,
        // any web page could use the routers that its reader's machine can reach.
        std::vector<std::string> own_hosts;  // pages from these hosts, with any port
        std::vector<std::string> origins;    // and from these, `https://app.example`; `*` for all
        std::string subprotocol{websocket_subprotocol};
        std::string preferred{};  // another one, which is used if the peer has it too
    };

    explicit UpgradeServer(Policy policy) : policy_(std::move(policy)) {}

    // Reads the next bytes, cut anywhere, and returns how many belong to the request. The others
    // belong to the WebSocket.
    std::size_t on_bytes(base::ByteView bytes);

    State state() const { return state_; }
    const std::string& subprotocol() const { return policy_.subprotocol; }  // that was agreed on
    // The answer to write when the state isn't `reading` any more. After a refusal, close the
    // connection.
    const std::string& answer() const { return answer_; }
    // Why it was refused: the code is `upgrade-<status>`, and the detail says what was expected.
    const base::Error& why() const { return why_; }

private:
    void check(const HttpHead& head);
    bool welcome(const std::string& origin) const;
    void refuse(unsigned status, std::string words, std::string_view fields = {});

    Policy policy_;
    HttpHeadReader reader_;
    State state_ = State::reading;
    std::string answer_;
    base::Error why_;
};

// The dialler's side.
class UpgradeClient {
public:
    enum class State { reading, upgraded, refused };

    struct Target {
        std::string host;  // for the Host field: `10.0.0.2:9001`, `[::1]:9001`
        std::string path = "/";
        std::string subprotocol{websocket_subprotocol};
        std::string preferred{};  // another one, which is used if the peer has it too
    };

    // `random` makes the key. Its seed must come from the system.
    UpgradeClient(const Target& target, base::Random& random);

    // The first bytes to write.
    const std::string& request() const { return request_; }

    // Reads the next bytes, cut anywhere, and returns how many belong to the answer.
    std::size_t on_bytes(base::ByteView bytes);
    // The peer has closed the connection, so the answer is complete.
    void on_end();

    State state() const { return state_; }
    const std::string& subprotocol() const { return subprotocol_; }  // that was agreed on
    // Why it was refused: `upgrade-refused`, with the status and the first line of the answer; or
    // `bad-upgrade` if the answer makes no sense.
    const base::Error& why() const { return why_; }

private:
    void check(const HttpHead& head);
    void refuse(std::string code, std::string detail);
    void refuse_by_status();

    std::string key_;
    std::string subprotocol_;
    std::string preferred_;
    std::string request_;
    ResponseReader reader_{"GET", 256};  // enough for the first line of a refusal
    State state_ = State::reading;
    base::Error why_;
};

}  // namespace jetway::http
