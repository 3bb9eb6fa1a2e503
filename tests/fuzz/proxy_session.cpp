// The local proxy between a client and a service that send anything. Without a tunnel, the service
// gets at most one request, and that names the target as its host.
#include "protocols/http/proxy_session.h"

#include <string>

#include "base/ensure.h"
#include "protocols/http/parser.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/targets.h"

namespace jetway::fuzz {

namespace {

struct Service final : http::Parser {
    Service() : Parser(Kind::relayed_request) {}
    AfterHead on_head() override { return AfterHead::body; }
    void on_end() override { pause(true); }

    void take(const std::string& bytes, const http::ProxyTarget& target) {
        ensure(feed(bytes) == bytes.size() && !failed(),
               "the service gets one well-formed request");
        const std::string* host = head.only("host");
        ensure(host != nullptr && host->find(target.host) <= 1, "the request is for the target");
        ensure(head.count("proxy-authorization") == 0, "the proxy's credentials stay here");
    }
};

}  // namespace

// Once there is a target, a piece with an odd cut comes from the service.
void proxy_session(base::ByteView bytes) {
    Input input(bytes);
    http::ProxySession session;
    Service service;
    while (!input.empty()) {
        const auto target = session.target();
        const std::uint8_t cut = input.last();
        const std::string_view piece = base::as_text(input.piece(cut));
        const base::Result<void> read =
            target && cut % 2 == 1 ? session.from_service(piece) : session.from_client(piece);
        if (!read) {
            ensure(!session.refusal(read.error()).empty(), "a refusal says something");
            return;
        }
        ensure(!target || target == session.target(), "the target never changes");
        const std::string sent = session.take_for_service();
        if (!session.target()) {
            ensure(sent.empty(), "nothing is sent without a target");
            continue;
        }
        if (!target) {
            session.on_opened();
        }
        if (!session.is_tunnel()) {
            service.take(sent, *session.target());
        }
    }
}

}  // namespace jetway::fuzz
