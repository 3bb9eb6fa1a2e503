#include "runtime/daemon/admin/scrape.h"

#include <utility>

namespace jetway::daemon {

Scrape::Scrape(Carriers& carriers, std::string machine, envelope::StreamRequest instance,
               http::ScrapePlan plan, base::Duration timeout, std::size_t& shared_bytes,
               Done on_done)
    : carriers_(carriers),
      machine_(std::move(machine)),
      instance_(std::move(instance)),
      plan_(std::move(plan)),
      shared_bytes_(shared_bytes),
      on_done_(std::move(on_done)),
      next_turn_(carriers.loop(), [this] { on_turn(); }),
      deadline_(carriers.loop(), [this] {
          result_.emplace(base::Error{"timeout", "the instance did not answer in time"});
          on_turn();
      }) {
    deadline_.set(carriers.loop().now() + timeout);
    send_request();
}

Scrape::~Scrape() {
    close_stream();
}

void Scrape::send_request() {
    answer_ = std::make_unique<http::ResponseReader>("GET", shared_bytes_max);
    const base::Instant now = carriers_.loop().now();
    const auto stream =
        carriers_.router().stream_ends(now).open_to_instance(machine_, instance_, *this);
    if (!stream) {
        end_with(stream.error());
        return;
    }
    stream_ = *stream;
    const std::string request = http::request_text(plan_.request());
    stream_->send(base::as_bytes(request), nullptr, now);
}

void Scrape::close_stream() {
    shared_bytes_ -= std::exchange(own_bytes_, 0);
    if (stream_ != nullptr) {
        std::exchange(stream_, nullptr)
            ->reset({"closed", "the connection was closed"}, carriers_.loop().now());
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
    stream_->passed_on(bytes.size());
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
        next_turn_.set(carriers_.loop().now());
    }
}

void Scrape::send_next_request() {
    answer_ = nullptr;
    next_turn_.set(carriers_.loop().now());
}

}  // namespace jetway::daemon
