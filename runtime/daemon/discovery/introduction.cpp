#include "runtime/daemon/discovery/introduction.h"

#include <optional>
#include <utility>

#include "base/address.h"

namespace jetway::daemon {

Introduction::Introduction(io::Loop& loop, const transport::Target& target,
                           std::shared_ptr<const io::TlsContext> tls, const envelope::Hello& ours,
                           Done on_done, const transport::ProxySettings& proxy,
                           base::Duration extra_time)
    : loop_(loop),
      ours_(ours),
      timeout_(discovery::Probe::timeout + extra_time),
      on_done_(std::move(on_done)),
      reader_(envelope::max_hello),
      dialler_(
          loop, target,
          transport::Security{.tls = std::move(tls),
                              .machine = {},
                              .any_certificate = true,
                              .inner_tls = transport::InnerTls::offered},
          timeout_, [this](auto stream) { on_dialled(stream); }, proxy),
      limit_(loop, [this] {
          finish(base::Error{"ETIMEDOUT", "a router did not say who it is in time"});
      }) {}

void Introduction::on_dialled(base::Result<std::unique_ptr<io::Stream>>& stream) {
    if (!stream) {
        return finish(stream.error());
    }
    stream_ = std::move(*stream);
    limit_.set(loop_.now() + timeout_ +
               base::handshake_allowance(stream_->tcp_statistics().round_trip));
    stream_->set_handler(this);
    stream_->start_reading();
    envelope::Hello hello = ours_;
    hello.introduction = true;
    base::Bytes body;
    envelope::append_hello(body, hello);
    std::vector<io::WriteChunk> chunks(1);
    envelope::append_frame(chunks[0].own, {.kind = envelope::Kind::hello, .pin = {}}, body);
    stream_->write(std::move(chunks));
}

void Introduction::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) {
    std::optional<base::Result<Met>> result;
    const envelope::FrameFault fault =
        reader_.feed(bytes, &owner, [&](const envelope::Frame& frame) {
            if (frame.kind == envelope::Kind::hello) {
                const auto hello = envelope::read_hello(frame.body, 0);
                if (hello) {
                    const std::string& local = stream_->local_name();
                    const auto own = base::parse_address(local);
                    result.emplace(Met{hello->machine_id, own ? own->host : std::string(),
                                       hello->incarnation, own ? own->port : std::uint16_t{0},
                                       hello->observed, stream_->peer_name()});
                } else {
                    result.emplace(hello.error());
                }
            } else if (frame.kind == envelope::Kind::goodbye) {
                const envelope::Goodbye goodbye = envelope::read_goodbye(frame.body);
                revocation_ = goodbye.revocation;
                result.emplace(base::Error{goodbye.code, goodbye.message, goodbye.cause});
            }
            return !result;
        });
    if (fault != envelope::FrameFault::none) {
        finish(base::Error{"bad-frame", "it doesn't speak Jetway; is the port right?"});
    } else if (result) {
        finish(*result);
    }
}

void Introduction::finish(const base::Result<Met>& result) {
    const Done done = std::move(on_done_);
    done(result);
}

}  // namespace jetway::daemon
