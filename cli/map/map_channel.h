// MapChannel: either end of a streamed call that carries one item of a map and its result
// (docs/protocol.md, "Maps"). Files pass in pieces, so their size doesn't matter.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "cli/map/map_message.h"
#include "runtime/io/loop/descriptor.h"
#include "runtime/io/loop/timer.h"
#include "runtime/transport/data_stream.h"

namespace jetway::cli {

struct SentFile {
    std::shared_ptr<io::Descriptor> file{};
    std::uint64_t size = 0;
};

class MapChannel final : private io::StreamHandler {
public:
    // None of these may destroy the channel. Nothing follows `on_closed`.
    struct Events {
        std::function<void(const std::string& worker)> on_hello{};
        std::function<void(const MapMessage&)> on_message{};
        // The content of the latest item, and then once more with `is_last`.
        std::function<void(base::ByteView, bool is_last)> on_content{};
        std::function<void()> on_end{};  // again when this direction has ended, too
        std::function<void(const base::Error&)> on_closed{};
        std::function<void()> on_sent_all = [] {};
    };

    // `outer` comes from a ServiceDialler.
    MapChannel(io::Loop& loop, std::unique_ptr<io::Stream> outer, Events events);

    void greet(const std::string& address);
    void send(const MapMessage& message);
    void send_file(SentFile file, std::uint64_t offset);
    // The file is sent only up to this offset.
    void pause_at(std::uint64_t offset);
    std::uint64_t sent_until() const { return offset_; }
    // Hands the channel to an earlier item, of which so many bytes are still to come.
    void resume(Events events, std::uint64_t content_left);
    // Ends this direction after all that was sent.
    void end(std::optional<base::Error> error = {});
    bool has_sent_all() const { return has_ended_ && !parts_.busy(); }
    // Keeps the stream open, whatever the other end says from now on.
    void stop_reading() { parts_.stop_reading(); }
    bool is_open() const { return parts_.is_open(); }
    // True if the path or a router has closed it, and not the other program.
    bool is_outage(const base::Error& why) const;
    std::uint64_t take_moved_bytes() { return std::exchange(moved_bytes_, 0); }

private:
    base::Result<std::string> on_value(base::ByteView value);
    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_writable() override;
    bool on_end() override;
    void on_closed(const base::Error& why) override;

    io::Loop& loop_;
    Events events_;
    transport::DataStream& outer_;
    transport::DataStream parts_;
    base::Bytes unsent_;
    SentFile file_;
    std::uint64_t offset_ = 0;
    std::uint64_t pause_at_ = UINT64_MAX;
    std::optional<std::uint64_t> content_left_;  // empty in an ordinary streamed call
    std::uint64_t moved_bytes_ = 0;
    std::optional<base::Error> last_error_;
    bool wants_end_ = false;
    bool has_ended_ = false;
    bool has_heard_end_ = false;
    io::Timer timer_;
};

}  // namespace jetway::cli
