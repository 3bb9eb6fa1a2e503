#include "runtime/daemon/scrape.h"

#include <utility>

#include "http/content.h"

namespace jetway::daemon {

Scrape::Scrape(Carriers& carriers, ByteStreams& streams, const std::string& machine,
               const envelope::StreamRequest& instance, const std::string& path, Done on_done)
    : streams_(streams),
      on_done_(std::move(on_done)),
      done_(carriers.loop(),
            [this] {
                const Done done = std::move(on_done_);
                done(*result_);
            }),
      loop_(carriers.loop()) {
    const base::Result<streams::StreamId> stream = streams_.open(machine, instance, *this);
    if (!stream) {
        end_with(stream.error());
        return;
    }
    stream_ = *stream;
    const std::string request =
        http::request_text({.host = instance.service,
                            .path = path,
                            .fields = {{"User-Agent", "jetway"}, {"Accept", "text/plain"}}});
    streams_.streams_of(stream_).send(stream_, base::as_bytes(request), nullptr);
    streams_.wake();
}

Scrape::~Scrape() {
    if (stream_ != 0) {
        streams_.close(stream_);
    }
}

void Scrape::on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* /*owner*/) {
    streams_.streams_of(stream_).passed_on(stream_, bytes.size());
    answer_.feed(bytes);
    check_answer();
}

void Scrape::on_end() {
    answer_.feed_eof();
    check_answer();
}

void Scrape::check_answer() {
    if (answer_.has_head() && answer_.head().status != 200) {
        end_with(base::Error{
            "http", "it answered with HTTP status " + std::to_string(answer_.head().status)});
    } else if (answer_.error()) {
        end_with(*answer_.error());
    } else if (answer_.done() && http::is_compressed(answer_.head())) {
        end_with(base::Error{"http", "its metrics are compressed, but plain text was requested"});
    } else if (answer_.done()) {
        end_with(answer_.take_body());
    }
}

void Scrape::end_with(base::Result<std::string> result) {
    if (!result_) {
        result_.emplace(std::move(result));
        done_.set(loop_.now());
    }
}

}  // namespace jetway::daemon
