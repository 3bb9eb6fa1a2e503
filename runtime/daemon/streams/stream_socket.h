// StreamSocket: joins the socket of a program with one end of a byte stream.
//
//     program ── on_read() ──► StreamEnd::send()          reads only while the stream takes bytes
//     program ◄── flush() ──── on_bytes(), on_end()       one write for all bytes of a turn
//
// Each side that ends or breaks does the same at the other one.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "protocols/http/request_watch.h"
#include "router/stream_ends/stream_end.h"
#include "runtime/io/loop/loop.h"
#include "runtime/io/sockets/stream.h"

namespace jetway::daemon {

class StreamSocket final : public streams::Handler {
public:
    // Has all sockets. ByteStreams implements it.
    class Owner {
    public:
        virtual ~Owner() = default;
        // Calls flush() at the end of this turn.
        virtual void flush_later(StreamSocket& socket) = 0;
        // The stream is gone. Destroy its socket, but not at once.
        virtual void on_gone(const router::StreamEnd& end) = 0;
    };
    // `on_opened` is called when the program at the other end was reached. All references outlive
    // this.
    StreamSocket(Owner& owner, io::Loop& loop, std::unique_ptr<io::Stream> socket,
                 std::function<void()> on_opened);

    // A request that fails the test gets the status 503, and ends the connection. Call it first.
    void watch_requests(http::RequestWatch::Test test) {
        watch_ = std::make_unique<http::RequestWatch>(std::move(test));
    }
    // Begins to read. Call it once.
    void join(std::shared_ptr<router::StreamEnd> end);
    // The same for a socket from which these bytes were read, and perhaps its end.
    void join(std::shared_ptr<router::StreamEnd> end, base::Bytes first_bytes, bool has_ended);
    // Sends bytes that were read from the socket before join().
    void send_first(base::Bytes bytes);
    // Writes everything that has come for the program.
    void flush();
    // Breaks the connection of a program that got no stream.
    void reset(const base::Error& why) { socket_->reset(why); }
    // Breaks the stream and the connection.
    void abort(const base::Error& why);

    const router::StreamEnd& end() const { return *end_; }
    const io::Stream& socket() const { return *socket_; }
    const router::StreamUse& use() const { return end_->use(); }

private:
    // Receives the events of the program's socket.
    struct Program final : io::StreamHandler {
        explicit Program(StreamSocket& owner) : of(owner) {}
        void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
        std::size_t read_bytes_max() const override;
        void on_writable() override;
        bool on_end() override;
        bool takes_last_bytes() const override { return of.end_->has_memory(); }
        void on_closed(const base::Error& why) override;

        StreamSocket& of;
    };

    void on_opened() override;
    void on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner) override;
    void on_end() override;
    void on_room() override;
    void on_finished() override;
    void on_broken(const base::Error& why) override;
    void send_watched(base::ByteView bytes);
    void list();
    void write();

    Owner& owner_;
    io::Loop& loop_;
    std::function<void()> on_opened_;
    std::shared_ptr<router::StreamEnd> end_;
    std::vector<io::WriteChunk> to_write_;
    std::size_t unfinished_ = 0;  // bytes of the write that is under way
    bool to_end_ = false;         // the program gets the end after `to_write_`
    bool has_ended_ = false;      // the program sends nothing more
    bool is_listed_ = false;      // flush() will be called
    std::unique_ptr<http::RequestWatch> watch_;
    Program program_{*this};
    std::unique_ptr<io::Stream> socket_;
};

}  // namespace jetway::daemon
