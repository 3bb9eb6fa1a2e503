#include "runtime/daemon/streams/proxied_stream.h"

#include <chrono>
#include <utility>

namespace jetway::daemon {

std::size_t write_to_client(http::ProxySession& session, io::Stream& client) {
    const std::string bytes = session.take_for_client();
    std::vector<io::WriteChunk> chunks(1);
    chunks[0].own.assign(bytes.begin(), bytes.end());
    return client.write(std::move(chunks));
}

void refuse_client(http::ProxySession& session, io::Stream& client, const base::Error& why) {
    const std::string bytes = session.refusal(why);
    client.end_with({bytes.begin(), bytes.end()}, std::chrono::seconds(2));
}

ProxiedStream::ProxiedStream(io::Loop& loop, std::unique_ptr<io::Stream> below,
                             std::unique_ptr<http::ProxySession> session, OnRefused on_refused)
    : loop_(loop),
      below_(std::move(below)),
      session_(std::move(session)),
      on_refused_(std::move(on_refused)),
      failure_timer_(loop, [this] { on_closed(base::Error(failure_)); }) {
    below_->set_handler(this);
}

void ProxiedStream::on_opened() {
    session_->on_opened();
    write_to_client(*session_, *below_);
}

void ProxiedStream::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) {
    if (session_->is_tunnel()) {
        return handler()->on_read(bytes, owner);
    }
    if (const base::Result<void> read = session_->from_client(base::as_text(bytes)); !read) {
        return fail(read.error());
    }
    if (const std::string body = session_->take_for_service(); !body.empty()) {
        const auto copy = std::make_shared<base::Bytes>(body.begin(), body.end());
        handler()->on_read(*copy, copy);
    }
}

void ProxiedStream::follow_response(const std::vector<io::WriteChunk>& chunks) {
    if (!response_ && !session_->is_answered()) {
        response_ = std::make_unique<http::ResponseReader>(session_->method(), SIZE_MAX);
    }
    for (auto chunk = chunks.begin(); response_ && chunk != chunks.end(); ++chunk) {
        response_->feed(chunk->view());
        response_->take_body();
        if (response_->done() ||
            (response_->has_head() && response_->head().count("transfer-encoding") == 0)) {
            response_.reset();
        }
    }
}

// After our `Connection: close`, Node's fetch takes any end for that of a chunked body, even a reset.
// It does notice invalid framing. Inside a chunk, the mark would be data, so it isn't sent there.
void ProxiedStream::mark_if_truncated() {
    const std::unique_ptr<http::ResponseReader> response = std::move(response_);
    if (response && !session_->is_tunnel() && !below_->busy()) {
        const base::Bytes mark{'!'};
        response->feed(mark);
        if (response->error()) {
            below_->write({{.own = mark, .shared = {}}});
        }
    }
}

std::size_t ProxiedStream::write(std::vector<io::WriteChunk>&& chunks) {
    follow_response(chunks);
    if (session_->is_answered() || !is_open()) {
        return below_->write(std::move(chunks));
    }
    for (const io::WriteChunk& chunk : std::exchange(chunks, {})) {
        if (const auto read = session_->from_service(base::as_text(chunk.view())); !read) {
            fail(read.error());
            return 0;
        }
    }
    return write_to_client(*session_, *below_);
}

void ProxiedStream::end_writing() {
    if (!session_->is_answered()) {
        return fail({"bad-response",
                     session_->target()->host + " has closed the connection without a response"});
    }
    mark_if_truncated();
    below_->end_writing();
}

// The router logs why it ends a stream, unless an errno name says that a program has broken it.
void ProxiedStream::reset(const base::Error& why) {
    refuse(why, !why.code.starts_with('E'));
}

void ProxiedStream::refuse(const base::Error& why, bool is_logged) {
    if (session_->is_answered() || !is_open()) {
        mark_if_truncated();
        return below_->reset(why);
    }
    on_refused_(why, is_logged);
    refuse_client(*session_, *below_, why);
}

void ProxiedStream::reset_after(base::ByteView last_words, const base::Error& why) {
    if (!session_->is_answered()) {
        return reset(why);
    }
    if (last_words.empty()) {
        mark_if_truncated();
    }
    below_->reset_after(last_words, why);
}

void ProxiedStream::fail(const base::Error& why) {
    if (is_open()) {
        refuse(why, false);
        failure_ = why;
        failure_timer_.set(loop_.now());
    }
}

}  // namespace jetway::daemon
