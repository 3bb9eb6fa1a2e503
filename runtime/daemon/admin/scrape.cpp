#include "runtime/daemon/admin/scrape.h"

#include <utility>

namespace jetway::daemon {

Scrape::Scrape(Carriers& carriers, ByteStreams& streams, std::string machine,
               envelope::StreamRequest instance, http::ScrapePlan plan, std::size_t& shared_bytes,
               Done on_done)
    : streams_(streams),
      machine_(std::move(machine)),
      instance_(std::move(instance)),
      plan_(std::move(plan)),
      shared_bytes_(shared_bytes),
      on_done_(std::move(on_done)),
      next_turn_(carriers.loop(), [this] { on_turn(); }),
      loop_(carriers.loop()) {
    send_request();
}

Scrape::~Scrape() {
    close_stream();
}

void Scrape::send_request() {
    answer_ = std::make_unique<http::ResponseReader>("GET", shared_bytes_max);
    const base::Result<streams::StreamId> stream = streams_.open(machine_, instance_, *this);
    if (!stream) {
        end_with(stream.error());
        return;
    }
    stream_ = *stream;
    const std::string request = http::request_text(plan_.request());
    streams_.streams_of(stream_).send(stream_, base::as_bytes(request), nullptr);
    streams_.wake();
}

void Scrape::close_stream() {
    shared_bytes_ -= std::exchange(own_bytes_, 0);
    if (stream_ != 0) {
        streams_.close(std::exchange(stream_, 0));
    }
}

void Scrape::on_turn() {
    if (result_) {
        const Done done = std::move(on_done_);
        done(*result_);
    } else {
        close_stream();
        send_request();
    }
}

void Scrape::on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* /*owner*/) {
    streams_.streams_of(stream_).passed_on(stream_, bytes.size());
    if (!answer_) {
        return;
    }
    own_bytes_ += bytes.size();
    shared_bytes_ += bytes.size();
    if (own_bytes_ > own_bytes_max && shared_bytes_ > shared_bytes_max) {
        end_with(
            base::Error{"too-large", "the metrics that this router is reading are longer than " +
                                         std::to_string(shared_bytes_max) + " bytes"});
        return;
    }
    answer_->feed(bytes);
    check_answer();
}

void Scrape::on_end() {
    if (answer_ && own_bytes_ == 0 && plan_.try_own_host()) {
        send_next_request();  // some servers hang up on a host name that they don't serve
    } else if (answer_) {
        answer_->feed_eof();
        check_answer();
    }
}

void Scrape::check_answer() {
    if (answer_->has_head() && answer_->head().status != 200) {
        const base::Result<void> goes_on = plan_.on_other_status(answer_->head());
        goes_on ? send_next_request() : end_with(goes_on.error());
    } else if (const std::optional<base::Error>& error = answer_->error()) {
        end_with(*error);
    } else if (answer_->done()) {
        end_with(plan_.response(answer_->head(), answer_->take_body()));
    }
}

void Scrape::end_with(base::Result<http::HttpResponse> result) {
    if (answer_) {
        result_.emplace(std::move(result));
        answer_ = nullptr;
        next_turn_.set(loop_.now());
    }
}

void Scrape::send_next_request() {
    answer_ = nullptr;
    next_turn_.set(loop_.now());
}

}  // namespace jetway::daemon
