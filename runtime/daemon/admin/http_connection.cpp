#include "runtime/daemon/admin/http_connection.h"

#include <array>
#include <ctime>
#include <utility>

namespace jetway::daemon {

namespace {

// The time as HTTP writes it (RFC 9110, section 5.6.7).
std::string http_date() {
    const auto seconds = static_cast<std::time_t>(io::wall_clock_ms() / 1000);
    std::tm utc{};
    gmtime_r(&seconds, &utc);
    std::array<char, 32> text{};
    const std::size_t length =
        std::strftime(text.data(), text.size(), "%a, %d %b %Y %H:%M:%S GMT", &utc);
    return {text.data(), length};
}

}  // namespace

HttpConnection::HttpConnection(io::Loop& loop, std::unique_ptr<io::Stream> stream,
                               http::HttpSession::Limits limits, base::Duration patience,
                               Events events)
    : loop_(loop),
      events_(std::move(events)),
      stream_(loop, std::move(stream), *this, patience, [this] { events_.on_end(true); }),
      session_(
          limits, http_date,
          [this](const http::HttpRequest& request) { events_.on_request(request); }, loop.now()),
      timer_(loop, [this] {
          session_.on_deadline(loop_.now());
          flush();
      }) {
    timer_.set(session_.deadline());
}

void HttpConnection::answer(const http::HttpResponse& response) {
    session_.answer(response, loop_.now());
    timer_.set(loop_.now());
}

void HttpConnection::send_continue() {
    constexpr std::string_view response = "HTTP/1.1 100 Continue\r\n\r\n";
    if (stream_.writable()) {
        stream_.write({response.begin(), response.end()});
    }
}

// Writes the output of the session, and reads on when it has room for input.
void HttpConnection::flush() {
    while (stream_.writable()) {
        base::Bytes bytes = session_.take_output(loop_.now());
        if (bytes.empty()) {
            break;
        }
        stream_.write(std::move(bytes));
    }
    if (session_.ended() && !stream_.busy()) {
        stream_.end();
        events_.on_end(false);
        return;
    }
    const bool watches = events_.ends_on_hang_up && session_.only_waits();
    stream_.read_while((session_.wants_input() || watches) && !stream_.busy());
    timer_.set(stream_.busy() ? base::never : session_.deadline());
}

void HttpConnection::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& /*owner*/) {
    session_.on_bytes(bytes, loop_.now());
    flush();
}

}  // namespace jetway::daemon
