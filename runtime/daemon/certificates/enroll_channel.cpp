#include "runtime/daemon/certificates/enroll_channel.h"

#include <optional>

#include "envelope/hello.h"
#include "envelope/mesh_document.h"

namespace jetway::daemon {

namespace {

constexpr std::uint32_t enroll_frame_bytes_max = 64U << 10U;
constexpr base::Duration enroll_timeout = std::chrono::seconds(15);

// At 80 kbit/s.
base::Duration slow_transfer_time(std::size_t bytes) {
    return std::chrono::microseconds(100 * static_cast<std::int64_t>(bytes));
}

base::Bytes frame_of(envelope::Kind kind, base::ByteView body) {
    base::Bytes frame;
    envelope::append_frame(frame, {.kind = kind, .pin = {}}, body);
    return frame;
}

base::Result<enrollment::Message> message_of(const envelope::Frame& frame) {
    if (frame.kind == envelope::Kind::enroll) {
        return enrollment::read_message(frame.body);
    }
    if (frame.kind == envelope::Kind::goodbye) {
        const envelope::Goodbye goodbye = envelope::read_goodbye(frame.body);
        return base::Error{goodbye.code, goodbye.message, goodbye.cause};
    }
    return base::Error{"forbidden",
                       "it showed no certificate: a neighbour needs one from `jetway join`"};
}

}  // namespace

EnrollChannel::EnrollChannel(io::Loop& loop, std::unique_ptr<io::Stream> stream,
                             OnMessage on_message)
    : stream_(std::move(stream)),
      on_message_(std::move(on_message)),
      reader_(enroll_frame_bytes_max),
      until_(loop.now() + enroll_timeout),
      deadline_(loop, [this] {
          on_closed(base::Error{"timeout", "the other end is silent"});
      }) {
    deadline_.set(until_);
    stream_->set_handler(this);
    stream_->start_reading();
}

void EnrollChannel::send(const enrollment::Message& message) {
    if (!stream_->busy()) {
        stream_->write(
            {{.own = frame_of(envelope::Kind::enroll, pack_message(message)), .shared = {}}});
    }
}

void EnrollChannel::expect_mesh_document() {
    expects_mesh_document_ = true;
    reader_.set_max_frame(2 * envelope::MeshDocument::packed_bytes_max);  // it comes as Base64
}

void EnrollChannel::expect_queueing() {
    until_ += queue_timeout;
    deadline_.set(until_);
}

void EnrollChannel::expect_copy() {
    expect_mesh_document();
    expect_queueing();
    reader_.set_max_frame(64U << 20U);
}

void EnrollChannel::finish(const enrollment::Message& last) {
    deadline_.cancel();
    stream_->end_with(frame_of(envelope::Kind::enroll, pack_message(last)),
                      enroll_timeout + slow_transfer_time(last.mesh.size() + last.copy.size()));
}

void EnrollChannel::refuse(const base::Error& why) {
    base::Bytes body;
    envelope::append_goodbye(body, {why.code, why.detail, why.cause});
    deadline_.cancel();
    stream_->end_with(frame_of(envelope::Kind::goodbye, body), std::chrono::seconds(2));
}

void EnrollChannel::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) {
    if (expects_mesh_document_) {
        until_ += slow_transfer_time(bytes.size());
        deadline_.set(until_);
    }
    std::optional<base::Result<enrollment::Message>> result;
    const envelope::FrameFault fault =
        reader_.feed(bytes, &owner, [&](const envelope::Frame& frame) {
            result.emplace(message_of(frame));
            return false;
        });
    if (fault != envelope::FrameFault::none) {
        tell(base::Error{"bad-frame", "the other end doesn't speak Jetway's protocol"});
    } else if (result) {
        tell(*result);
    }
}

void EnrollChannel::on_closed(const base::Error& why) {
    is_lost_ = true;
    tell(why);
}

void EnrollChannel::tell(const base::Result<enrollment::Message>& result) {
    const OnMessage callback = result ? on_message_ : std::exchange(on_message_, {});
    if (callback) {
        callback(result);
    }
}

}  // namespace jetway::daemon
