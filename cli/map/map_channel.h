// MapChannel: either end of a streamed call that carries one item of a map and its result
// (docs/protocol.md, "Maps"). Files pass in pieces, so their size doesn't matter.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "runtime/io/loop/descriptor.h"
#include "runtime/io/loop/timer.h"
#include "runtime/transport/data_stream.h"

namespace jetway::cli {

inline constexpr std::string_view map_header = "jetway:map";

struct MapMessage {
    enum class Form : std::uint8_t { bytes = 0, value = 1, error = 2 };

    std::optional<Form> form{};  // if it has an item
    base::Bytes content{};
    std::uint64_t size = 0;  // of the content that follows the message instead
    std::string name{};
    std::string suffix{};
    std::uint64_t attempt = 1;
    std::string map{};  // random; with `index`, it names the item in all its runs
    std::uint64_t index = 0;
    bool is_again = false;  // it may have run, even if `attempt` is 1
    std::string host{};
    std::string worker{};  // its address
    bool is_idle = false;  // the worker could begin an item at once
    bool has_started = false;
};

// The error's detail is the system's text.
base::Result<void> write_whole(int file, base::ByteView bytes);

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
    };

    MapChannel(io::Loop& loop, std::unique_ptr<io::Stream> outer, Events events);

    void greet(const std::string& address);
    void send(const MapMessage& message);
    void send_file(std::unique_ptr<io::Descriptor> file, std::uint64_t size);
    // Ends this direction after all that was sent.
    void end(std::optional<base::Error> error = {});
    bool has_sent_all() const { return has_ended_ && !parts_.busy(); }
    bool has_heard_error() const { return parts_.has_heard_goodbye(); }
    std::uint64_t take_moved_bytes() { return std::exchange(moved_bytes_, 0); }

private:
    base::Result<std::string> on_value(base::ByteView value);
    void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
    void on_writable() override;
    bool on_end() override;
    void on_closed(const base::Error& why) override;

    io::Loop& loop_;
    Events events_;
    io::Stream& outer_;
    transport::DataStream parts_;
    base::Bytes unsent_;
    std::unique_ptr<io::Descriptor> file_;
    std::uint64_t file_left_ = 0;
    std::optional<std::uint64_t> content_left_;  // empty in an ordinary streamed call
    std::uint64_t moved_bytes_ = 0;
    std::optional<base::Error> last_error_;
    bool wants_end_ = false;
    bool has_ended_ = false;
    bool has_heard_end_ = false;
    io::Timer timer_;
};

}  // namespace jetway::cli
