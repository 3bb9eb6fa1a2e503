// This uses OpenSSL's older interface to SHA-1. The newer one loads its providers, which cost a
// router megabytes of memory.
#define OPENSSL_API_COMPAT 0x10100000L

#include "protocols/http/upgrade.h"

#include <openssl/evp.h>
#include <openssl/sha.h>

#include <algorithm>
#include <array>

#include "envelope/digest.h"
#include "protocols/http/parser.h"

namespace jetway::http {
namespace {

constexpr std::string_view guid = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";  // RFC 6455, section 1.3
constexpr std::size_t key_bytes = 16;

// A key is the Base64 of 16 bytes: 24 characters, of which the last two are padding.
bool is_key(const std::string& key) {
    constexpr std::size_t size = 24;
    if (key.size() != size || !key.ends_with("==") || key[size - 3] == '=') {
        return false;
    }
    std::array<unsigned char, size> bytes{};
    return EVP_DecodeBlock(bytes.data(), reinterpret_cast<const unsigned char*>(key.data()),
                           static_cast<int>(size)) == static_cast<int>(key_bytes + 2);
}

std::string first_line(std::string_view text) {
    std::string line(text.substr(0, std::min(text.find_first_of("\r\n"), text.size())));
    std::replace_if(
        line.begin(), line.end(), [](char c) { return c < ' ' || c > '~'; }, '?');
    return line;
}

}  // namespace

std::string websocket_accept(std::string_view key) {
    const std::string text = std::string(key) + std::string(guid);
    std::array<std::uint8_t, SHA_DIGEST_LENGTH> digest{};
    SHA_CTX context;
    SHA1_Init(&context);
    SHA1_Update(&context, text.data(), text.size());
    SHA1_Final(digest.data(), &context);
    return envelope::base64(digest);
}

std::size_t UpgradeServer::on_bytes(base::ByteView bytes) {
    const std::size_t used = reader_.feed(bytes);
    if (state_ != State::reading) {
        return used;
    }
    switch (reader_.state()) {
        case HttpHeadReader::State::whole:
            check(reader_.head());
            break;
        case HttpHeadReader::State::broken:
            refuse(400, "expected an HTTP/1.1 request: " + reader_.fault());
            break;
        case HttpHeadReader::State::too_long:
            refuse(431, "the head of a request has at most " +
                            std::to_string(HttpHeadReader::longest) + " bytes");
            break;
        default:
            break;
    }
    return used;
}

void UpgradeServer::check(const HttpHead& head) {
    if (head.method != "GET") {
        return refuse(405, "a WebSocket starts with GET, not " + head.method, "Allow: GET\r\n");
    }
    if (head.major != 1 || head.minor < 1) {
        return refuse(505, "a WebSocket needs HTTP/1.1");
    }
    if (head.only("host") == nullptr) {
        return refuse(400, "a request needs one Host field");
    }
    const std::string path = head.target.substr(0, head.target.find('?'));
    if (path != policy_.path) {
        return refuse(404, "nothing is here; this router's WebSocket is at " + policy_.path);
    }
    if (!head.lists("upgrade", "websocket") || !head.lists("connection", "upgrade")) {
        return refuse(426,
                      "this is a Jetway router: connect by WebSocket (ws:// or wss://), with the "
                      "subprotocol " +
                          policy_.subprotocol,
                      "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n");
    }
    const std::string* version = head.only("sec-websocket-version");
    if (version == nullptr || *version != "13") {
        return refuse(426, "this router speaks version 13 of WebSocket",
                      "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n");
    }
    const std::string* key = head.only("sec-websocket-key");
    if (key == nullptr || !is_key(*key)) {
        return refuse(400, "expected one Sec-WebSocket-Key, the Base64 of 16 bytes");
    }
    if (const std::size_t origins = head.count("origin"); origins > 0) {
        const std::string* origin = head.only("origin");
        if (origin == nullptr || !welcome(*origin)) {
            return refuse(403,
                          "web pages of this origin may not connect: add it to the terminal's "
                          "`origins` in deployment.yml");
        }
    }
    if (!policy_.preferred.empty() && head.lists("sec-websocket-protocol", policy_.preferred)) {
        policy_.subprotocol = policy_.preferred;
    }
    if (!head.lists("sec-websocket-protocol", policy_.subprotocol)) {
        return refuse(
            400, "expected the subprotocol " + policy_.subprotocol + " in Sec-WebSocket-Protocol");
    }
    state_ = State::upgraded;
    answer_ =
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
        "Sec-WebSocket-Accept: " +
        websocket_accept(*key) + "\r\nSec-WebSocket-Protocol: " + policy_.subprotocol + "\r\n\r\n";
}

bool UpgradeServer::welcome(const std::string& origin) const {
    const auto same = [](const std::string& with) {
        return [&with](const std::string& text) { return equal_ignoring_case(text, with); };
    };
    const auto& listed = policy_.origins;
    const std::size_t port = origin.rfind(':');
    const std::string any_port = (port > origin.find(':') ? origin.substr(0, port) : origin) + ":*";
    if (std::any_of(listed.begin(), listed.end(), same("*")) ||
        std::any_of(listed.begin(), listed.end(), same(any_port)) ||
        std::any_of(listed.begin(), listed.end(), same(origin))) {
        return true;
    }
    const std::string host = host_of_origin(origin);
    const auto& own = policy_.own_hosts;
    return !host.empty() && std::any_of(own.begin(), own.end(), same(host));
}

void UpgradeServer::refuse(unsigned status, std::string words, std::string_view fields) {
    state_ = State::refused;
    const std::string body = words + "\n";
    answer_ = "HTTP/1.1 " + std::to_string(status) + " " + reason_phrase(status) + "\r\n" +
              std::string(fields) +
              (fields.starts_with("Upgrade:") ? "Connection: Upgrade, close\r\n"
                                              : "Connection: close\r\n") +
              "Content-Type: text/plain; charset=utf-8\r\nContent-Length: " +
              std::to_string(body.size()) + "\r\n\r\n" + body;
    why_ = {"upgrade-" + std::to_string(status), std::move(words)};
}

UpgradeClient::UpgradeClient(const Target& target, base::Random& random) {
    std::array<std::uint8_t, key_bytes> bytes{};
    base::write_be(bytes.data(), random.next());
    base::write_be(bytes.data() + 8, random.next());
    key_ = envelope::base64(bytes);
    request_ = "GET " + target.path + " HTTP/1.1\r\nHost: " + target.host +
               "\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Key: " + key_ +
               "\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: " + target.subprotocol +
               (target.preferred.empty() ? "" : ", " + target.preferred) + "\r\n\r\n";
    subprotocol_ = target.subprotocol;
    preferred_ = target.preferred;
}

std::size_t UpgradeClient::on_bytes(base::ByteView bytes) {
    if (state_ != State::reading) {
        return 0;
    }
    const std::size_t used = reader_.feed(bytes);
    if (!reader_.has_head()) {
        if (reader_.error()) {
            refuse("bad-upgrade", reader_.error()->detail);
        }
        return used;
    }
    if (reader_.head().status == 101) {
        check(reader_.head());
        return used;
    }
    if (reader_.done() || reader_.body().find('\n') != std::string::npos) {
        refuse_by_status();
    }
    return bytes.size();
}

void UpgradeClient::on_end() {
    if (state_ != State::reading) {
        return;
    }
    if (reader_.has_head()) {
        refuse_by_status();
    } else {
        refuse("bad-upgrade", "the connection was closed before the upgrade was answered");
    }
}

void UpgradeClient::check(const HttpHead& head) {
    if (!head.lists("upgrade", "websocket") || !head.lists("connection", "upgrade")) {
        return refuse("bad-upgrade", "the answer has the status 101, but not for WebSocket");
    }
    const std::string* accept = head.only("sec-websocket-accept");
    if (accept == nullptr || *accept != websocket_accept(key_)) {
        return refuse("bad-upgrade", "the answer's Sec-WebSocket-Accept doesn't fit our key");
    }
    const std::string* protocol = head.only("sec-websocket-protocol");
    if (protocol != nullptr && !preferred_.empty() && *protocol == preferred_) {
        subprotocol_ = preferred_;
    }
    if (protocol == nullptr || *protocol != subprotocol_) {
        return refuse("bad-upgrade", "the peer doesn't speak the subprotocol " + subprotocol_);
    }
    if (head.count("sec-websocket-extensions") > 0) {
        return refuse("bad-upgrade", "the peer uses an extension that we did not offer");
    }
    state_ = State::upgraded;
}

void UpgradeClient::refuse(std::string code, std::string detail) {
    state_ = State::refused;
    why_ = {std::move(code), std::move(detail)};
}

void UpgradeClient::refuse_by_status() {
    const unsigned status = reader_.head().status;
    const std::string line = first_line(reader_.body());
    refuse("upgrade-refused", "the peer refused the upgrade: " + std::to_string(status) + " " +
                                  reason_phrase(status) + (line.empty() ? "" : ": " + line));
}

}  // namespace jetway::http
