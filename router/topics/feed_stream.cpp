#include "router/topics/feed_stream.h"

namespace jetway::router::topics {

namespace {

constexpr std::size_t unflushed_bytes_max = std::size_t{8} << 20U;
constexpr std::size_t slice_bytes = std::size_t{64} << 10U;
constexpr std::size_t slice_bytes_min = std::size_t{2} << 10U;

}  // namespace

FeedStream::FeedStream(Context& context, Task& owner, FeedKey of,
                       std::function<void(const Record&)> on_record)
    : key(std::move(of)),
      context_(context),
      owner_(owner),
      on_record_(std::move(on_record)),
      streams_(context.transport.of(key.is_protected)) {}

FeedStream::~FeedStream() {
    context_.unfinished_bytes -= reader_.held();
    streams_.reset(stream_, {"cancelled", "nobody wants the feed any more"});
}

void FeedStream::open() {
    is_opened_here_ = true;
    reader_.set_max_frame(context_.options.terminal.max_frame);
    apply_rules();
    if (ended) {
        return;
    }
    base::Bytes request;
    envelope::append_stream_request(
        request, {.service = key.name, .address = key.address(), .from = "topics"});
    const base::Result<streams::StreamId> stream =
        streams_.open(key.peer, request, *this, context_.now);
    if (!stream) {
        return close(stream.error());
    }
    stream_ = *stream;
    streams_.set_label(stream_, key.name, "topics");
}

void FeedStream::accept(streams::StreamId stream) {
    stream_ = stream;
    apply_rules();
    if (!ended && !streams_.accept(stream, *this)) {
        on_end();
    }
    streams_.set_label(stream_, key.name, "topics");
}

void FeedStream::apply_rules() {
    if (context_.is_stopped) {
        close({"shutdown", "the router of " + context_.options.machine + " is shutting down"});
    } else if (const Refused why = why_forbidden(context_.options, key.use(is_opened_here_))) {
        if (key.is_protected && !ended) {  // otherwise a protected feed takes its place
            context_.note_refusal(base::forbidden(*why), key.name, key.peer);
        }
        close(base::forbidden(*why));
    }
}

void FeedStream::close(const base::Error& why) {
    streams_.reset(stream_, why);
    on_broken(why);
}

void FeedStream::on_broken(const base::Error& why) {
    stream_ = 0;
    ended = ended.value_or(why);
    context_.wake(owner_);
}

void FeedStream::on_opened() {
    opened_at = context_.now;
    context_.wake(owner_);
}

void FeedStream::on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* /*owner*/) {
    context_.schedule.has_news = true;
    context_.transport.note_use(key.peer, bytes.size());
    streams_.passed_on(stream_, bytes.size());
    context_.unfinished_bytes -= reader_.held();
    bool is_sound = true;
    const envelope::FrameFault fault =
        reader_.feed(bytes, nullptr, [&](const envelope::Frame& frame) {
            is_sound = read_record(frame.body, record_);
            if (is_sound) {
                on_record_(record_);
            }
            return is_sound && !ended;
        });
    context_.unfinished_bytes += reader_.held();
    std::optional<base::Error> why;
    if (fault == envelope::FrameFault::too_large) {
        why = {"too-large", "a message exceeds limits.max_frame of " + context_.options.machine};
    } else if (!is_sound || fault != envelope::FrameFault::none) {
        why = {"bad-frame", "a record of the feed can't be read"};
    } else if (reader_.held() > slice_bytes &&
               context_.unfinished_bytes + reader_.held() > 2 * context_.options.topic_memory) {
        why = {"overloaded",
               "unfinished messages exceed limits.topics of " + context_.options.machine};
    }
    if (why) {
        context_.note_refusal(*why, key.name, key.peer);
        close(*why);
    }
}

void FeedStream::write(const Record& record) {
    if (buffer_.size() > unflushed_bytes_max) {
        return close({"overloaded", key.peer + " doesn't read its feed"});
    }
    append_record(buffer_, record);
}

void FeedStream::write(const Record& record, const MessagePtr& message) {
    append_record(buffer_, record);
    if (message->data().size() < streams::Outgoing::least_shared) {
        base::append(buffer_, message->data());
    } else {
        send_buffer();
        large_ = message;
        large_rest_ = message->data();
    }
}

// Unsent bytes count for the memory of all streams, and a thousand feeds may have the same message.
// The budget is three round trips' worth. Half of it keeps the line busy, and its queue short.
std::size_t FeedStream::room() const {
    const streams::Streams::Progress now = progress();
    const std::size_t wanted = now.budget == nullptr ? 0
                               : key.is_latest ? (now.budget->bytes() + streams::Budget::least) / 2
                                               : now.budget->bytes() + slice_bytes;
    return std::min(streams_.room(stream_), wanted - std::min(wanted, now.unacknowledged));
}

void FeedStream::flush() {
    while (large_ && room() > 0) {
        const base::ByteView slice = large_rest_.first(
            std::min({large_rest_.size(), slice_bytes, std::max(room(), slice_bytes_min)}));
        send(slice, Message::owner(large_));
        large_rest_ = large_rest_.subspan(slice.size());
        large_ = large_rest_.empty() ? nullptr : large_;
    }
    if (!large_ && !buffer_.empty() && room() > 0) {
        send_buffer();
    }
}

void FeedStream::send_buffer() {
    const auto bytes = std::make_shared<base::Bytes>(std::exchange(buffer_, {}));
    send(*bytes, bytes);
}

void FeedStream::send(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) {
    context_.transport.note_use(key.peer, bytes.size());
    sent_ += bytes.size();
    streams_.send(stream_, bytes, &owner);
}

}  // namespace jetway::router::topics
