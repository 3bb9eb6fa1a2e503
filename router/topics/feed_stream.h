// FeedStream: the byte stream of a feed, at either end. It reads and writes records, and applies the
// access rules of streams.
#pragma once

#include "router/stream_ends/stream_access.h"
#include "router/topics/context.h"
#include "router/topics/feed_records.h"

namespace jetway::router::topics {

struct FeedKey {
    std::string peer;
    std::string name;
    bool is_latest = false;
    bool is_protected = false;

    std::string address() const { return is_latest ? "topic://latest" : "topic://all"; }
    StreamUse use(bool opened_here) const {
        return {.opened_here = opened_here,
                .is_protected = is_protected,
                .service = name,
                .machine = peer};
    }
    friend auto operator<=>(const FeedKey&, const FeedKey&) = default;
};

class FeedStream : private streams::Handler {
public:
    // `owner` runs when the stream has opened, has ended, or has something to flush().
    FeedStream(Context& context, Task& owner, FeedKey of,
               std::function<void(const Record&)> on_record);
    FeedStream(const FeedStream&) = delete;
    FeedStream& operator=(const FeedStream&) = delete;
    ~FeedStream() override;

    void open();
    void accept(streams::StreamId stream);
    void close(const base::Error& why);
    void apply_rules();

    void write(const Record& record);
    // `record` has the data of `message`. Don't call it while is_busy().
    void write(const Record& record, const MessagePtr& message);
    // Gives the stream what it can send soon. A large message takes several calls.
    void flush();
    bool is_busy() const { return large_ != nullptr; }
    void reserve(std::size_t bytes) { buffer_.reserve(bytes); }
    std::size_t unflushed() const { return buffer_.size(); }
    streams::Streams::Progress progress() const { return streams_.progress(stream_); }
    // Positions in the stream. `written` includes the bytes that wait for flush().
    std::uint64_t written() const { return sent_ + large_rest_.size() + buffer_.size(); }
    std::uint64_t acknowledged() const {
        return sent_ - std::min<std::uint64_t>(sent_, progress().unacknowledged);
    }
    // How many bytes flush() would pass on now.
    std::size_t room() const;

    const FeedKey key;
    std::optional<base::Error> ended;
    std::optional<base::Instant> opened_at;

private:
    void on_opened() override;
    void on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner) override;
    void on_end() override { close({"cancelled", key.peer + " has ended the feed"}); }
    void on_room() override { context_.wake(owner_); }
    void on_acknowledged() override { context_.wake(owner_); }
    void on_finished() override { on_end(); }
    void on_broken(const base::Error& why) override;
    void send(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner);
    void send_buffer();

    Context& context_;
    Task& owner_;
    std::function<void(const Record&)> on_record_;
    streams::Streams& streams_;
    streams::StreamId stream_ = 0;
    bool is_opened_here_ = false;
    envelope::FrameReader reader_{record_head_max};
    Record record_;
    MessagePtr large_;  // a message that has been begun; `buffer_` follows it
    base::ByteView large_rest_;
    base::Bytes buffer_;
    std::uint64_t sent_ = 0;
};

}  // namespace jetway::router::topics
