#include "runtime/daemon/http_call.h"

#include <utility>

#include "base/address.h"
#include "runtime/io/tls/tls_stream.h"

namespace jetway::daemon {

HttpCall::HttpCall(io::Loop& loop, Request request, base::Duration timeout, Done on_done)
    : HttpCall(loop, std::move(request), nullptr, timeout, std::move(on_done)) {
    dialler_.emplace(loop, request_.server, timeout, [this](auto stream) { on_dialled(stream); });
}

HttpCall::HttpCall(io::Loop& loop, Request request, std::unique_ptr<io::Stream> stream,
                   base::Duration timeout, Done on_done)
    : loop_(loop),
      request_(std::move(request)),
      on_done_(std::move(on_done)),
      answer_(request_.message.method, request_.body_bytes_max),
      stream_(std::move(stream)),
      limit_(loop, [this] {
          finish(base::Error{"ETIMEDOUT", "no answer over HTTP in time"});
      }) {
    limit_.set(loop.now() + timeout);
    if (stream_ != nullptr) {
        ask();
    }
}

void HttpCall::on_dialled(base::Result<std::unique_ptr<io::Stream>>& stream) {
    if (!stream) {
        return finish(stream.error());
    }
    stream_ = std::move(*stream);
    if (!request_.preface.empty()) {
        stream_->write({{.own = request_.preface, .shared = {}}});  // a new socket takes it at once
    }
    if (!request_.tls) {
        return ask();
    }
    io::TlsStream::Options options;
    options.expected = request_.server.host.empty() ? "localhost" : request_.server.host;
    options.expected_may_be_address = true;
    options.any_certificate = request_.trust == nullptr;
    stream_ = std::make_unique<io::TlsStream>(
        loop_, std::move(stream_),
        request_.trust ? request_.trust : io::TlsContext::without_trust(), std::move(options),
        [this](const base::Result<void>& shaken) { shaken ? ask() : finish(shaken.error()); });
}

void HttpCall::ask() {
    const std::string text = http::request_text(request_.message);
    std::vector<io::WriteChunk> chunks(1);
    chunks[0].own.assign(text.begin(), text.end());
    stream_->set_handler(this);
    stream_->start_reading();
    stream_->write(std::move(chunks));
}

void HttpCall::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& /*owner*/) {
    answer_.feed(bytes);
    if (answer_.has_head() && request_.body_bytes_max == 0) {
        return finish(answer_.head().status);
    }
    if (answer_.has_head() && request_.on_body) {
        limit_.cancel();
        request_.on_body(answer_.take_body());
    }
    if (answer_.done()) {
        finish(outcome());
    }
}

void HttpCall::on_closed(const base::Error& why) {
    if (why.code != "EOF") {
        return finish(why);
    }
    answer_.feed_eof();
    finish(outcome());
}

base::Result<unsigned> HttpCall::outcome() const {
    return answer_.error() ? base::Result<unsigned>(*answer_.error()) : answer_.head().status;
}

std::string HttpCall::own_host() const {
    const auto own = stream_ != nullptr ? base::parse_address(stream_->local_name())
                                        : base::Error{"closed", "there is no connection"};
    return own ? own->host : std::string();
}

void HttpCall::finish(const base::Result<unsigned>& result) {
    limit_.cancel();
    dialler_.reset();
    if (stream_ != nullptr && result) {
        stream_->close();
    } else if (stream_ != nullptr) {
        stream_->reset({"ECONNRESET", result.error().detail});
    }
    const Done done = std::move(on_done_);
    done(result);
}

}  // namespace jetway::daemon
