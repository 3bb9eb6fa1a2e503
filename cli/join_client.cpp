#include "cli/join_client.h"

#include <optional>

#include "envelope/digest.h"
#include "runtime/client/runtime.h"
#include "runtime/daemon/enroll_channel.h"
#include "runtime/transport/dialler.h"

namespace jetway::cli {

namespace {

constexpr base::Duration join_dial_timeout = std::chrono::seconds(10);

// One connection to one address.
class JoinAttempt {
public:
    JoinAttempt(io::Loop& loop, const base::Address& address, const enrollment::Token& token,
                const enrollment::Message& request)
        : token_(token),
          request_(request),
          dialler_(loop, address,
                   {.tls = io::TlsContext::without_trust(),
                    .machine = token.issuer,
                    .any_certificate = true,
                    .inner_tls = transport::InnerTls::offered},
                   join_dial_timeout,
                   [this, &loop](base::Result<std::unique_ptr<io::Stream>> stream) {
                       if (!stream) {
                           result_.emplace(stream.error());
                           return;
                       }
                       channel_.emplace(loop, std::move(*stream),
                                        [this](const auto& message) { on_message(message); });
                       channel_->send({.request = "ca"});
                   }) {}

    const std::optional<base::Result<enrollment::Message>>& result() const { return result_; }
    bool has_sent_secret() const { return !ca_.empty(); }

private:
    void on_message(const base::Result<enrollment::Message>& message) {
        if (result_) {
            return;
        }
        if (!message) {
            result_.emplace(message.error().code == "certificate"
                                ? base::Error{"certificate", "that router is not the issuer"}
                                : message.error());
        } else if (has_sent_secret()) {
            result_.emplace(enrollment::Message{
                .machine = message->machine, .ca = ca_, .certificate = message->certificate});
        } else if (const base::Result<void> trusted = check_issuer(message->ca); !trusted) {
            result_.emplace(trusted.error());
        } else {
            ca_ = message->ca;
            channel_->send(request_);
        }
    }

    // Every member has the CA's certificate, and one of its own. Only the issuer may get the secret.
    base::Result<void> check_issuer(const std::string& ca) const {
        const std::string not_sent = ", so the secret was not sent";
        if (envelope::sha256_hex(base::as_bytes(ca)) != token_.ca_hash) {
            return base::Error{"certificate", "its CA is not that of the token" + not_sent};
        }
        const auto trust = io::TlsContext::trusting(ca);
        const io::Certificate* peer = channel_->stream().peer_certificate();
        if (!trust || peer == nullptr || !channel_->stream().is_trusted_by(**trust) ||
            !peer->names_dns(token_.issuer)) {
            return base::Error{"certificate",
                               "it has not proved to be " + token_.issuer + not_sent};
        }
        return {};
    }

    const enrollment::Token& token_;
    const enrollment::Message& request_;
    std::string ca_;  // once it is checked
    std::optional<base::Result<enrollment::Message>> result_;
    std::optional<daemon::EnrollChannel> channel_;
    transport::Dialler dialler_;
};

}  // namespace

base::Result<enrollment::Message> ask_to_join(const enrollment::Token& token,
                                              const enrollment::Message& request) {
    client::Runtime runtime;
    base::Error failure{"no-router", "can't join"};
    for (const base::Address& address : token.addresses) {
        const JoinAttempt attempt(runtime.loop(), address, token, request);
        runtime.wait_until([&attempt] { return attempt.result().has_value(); }, base::never);
        base::Result<enrollment::Message> result = attempt.result().value_or(failure);
        if (result || attempt.has_sent_secret() || result.error().code == "overloaded") {
            return result;
        }
        failure.code = result.error().code == "certificate" ? "certificate" : failure.code;
        failure.detail += (&address == &token.addresses.front() ? " at " : "; at ") +
                          address.text() + ": " + result.error().detail;
    }
    return failure;
}

}  // namespace jetway::cli
