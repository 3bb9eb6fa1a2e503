#include "runtime/client/service_dialler.h"

namespace jetway::client {

ServiceDialler::ServiceDialler(io::Loop& loop, transport::Target router, Options options,
                               std::string service, Done on_done)
    : loop_(loop),
      router_(std::move(router)),
      options_(std::move(options)),
      service_(std::move(service)),
      on_done_(std::move(on_done)),
      redial_(loop, [this] { dial(); }),
      deadline_(loop, [this] {
          finish(base::Error{"timeout", "the router at " + router_.text() +
                                            " could not reach the service in time"});
      }) {
    deadline_.set(loop.now() + options_.timeout);
    dial();
}

void ServiceDialler::dial() {
    dialler_ = std::make_unique<transport::Dialler>(
        loop_, router_,
        transport::Security{
            .tls = options_.tls, .machine = options_.tls_name, .certificate_required = false},
        options_.timeout, [this](base::Result<std::unique_ptr<io::Stream>> stream) {
            on_connected(std::move(stream));
        });
}

void ServiceDialler::on_connected(base::Result<std::unique_ptr<io::Stream>> stream) {
    if (!stream && stream.error().code == "EAGAIN") {
        // So many connect to the Unix socket that its queue is full. There will be room soon.
        redial_.set(loop_.now() + std::chrono::milliseconds(2));
        return;
    }
    if (!stream) {
        const std::string& code = stream.error().code;
        if ((code == "ENOENT" || code == "ECONNREFUSED") && dial_again()) {
            return;
        }
        finish(code == "ENOENT" || code == "ECONNREFUSED"
                   ? base::Error{"no-router", "no router at " + router_.text()}
                   : stream.error());
        return;
    }
    stream_ = std::make_unique<transport::DataStream>(
        std::move(*stream), [this](const envelope::Hello& router) {
            ticket_ = router.address;
            finish(std::unique_ptr<io::Stream>(std::move(stream_)));
        });
    stream_->set_handler(this);
    envelope::Hello hello;
    hello.protocol = {envelope::protocol_version};
    hello.token = options_.token;
    (is_accepting_ ? hello.accept : hello.connect) = service_;
    hello.session = options_.call_session;
    stream_->say_hello(hello);
    stream_->start_reading();
}

void ServiceDialler::on_closed(const base::Error& why) {
    const bool is_stopping = why.code == "shutdown" || !stream_->has_heard_goodbye();
    if (!is_stopping || !dial_again()) {
        finish(why);
    }
}

// Returns false unless this is a streamed call with time left.
bool ServiceDialler::dial_again() {
    const base::Instant next = loop_.now() + std::chrono::milliseconds(50);
    if (options_.call_session.empty() || next >= deadline_.at()) {
        return false;
    }
    redial_.set(next);
    return true;
}

void ServiceDialler::finish(base::Result<std::unique_ptr<io::Stream>> result) {
    redial_.cancel();
    deadline_.cancel();
    const Done done = std::exchange(on_done_, {});
    done(std::move(result));  // may destroy this
}

}  // namespace jetway::client
