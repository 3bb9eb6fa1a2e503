// StreamSocket: joins the socket of a program with one end of a byte stream.
//
//     program ── on_read() ──► Streams::send()            reads only while the stream takes bytes
//     program ◄── flush() ──── on_bytes(), on_end()       one write for all bytes of a turn
//
// Each side that ends or breaks does the same at the other one.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "router/streams/streams.h"
#include "runtime/io/stream.h"

namespace jetway::daemon {

class StreamSocket final : public streams::Handler {
public:
    enum class Event : std::uint8_t { sent, received, ended_here, ended_there };

    // Has all streams, and hears what happens to them. ByteStreams implements it.
    class Owner {
    public:
        virtual ~Owner() = default;
        // Calls flush() at the end of this turn.
        virtual void flush_later(StreamSocket& socket) = 0;
        // The program at the other end was reached.
        virtual void on_reached(StreamSocket& socket) = 0;
        // The program at the other end was not reached, and got nothing. Returns true if it has
        // called try_again().
        virtual bool on_refused(StreamSocket& socket, const base::Error& why) = 0;
        // The stream is gone, and why, if it has broken. Destroy the socket, but not at once.
        virtual void on_gone(StreamSocket& socket, const base::Error* why) = 0;
        // Only after watch(): what the program has sent or gets, and which end has stopped.
        virtual void on_watched(StreamSocket& socket, Event event, base::ByteView bytes) = 0;
    };
    // `on_opened` is called when the program at the other end was reached. All references outlive
    // this.
    StreamSocket(Owner& owner, streams::Streams& streams, std::unique_ptr<io::Stream> socket,
                 std::function<void()> on_opened = {});

    // Begins to read. Call it once. `reached`: the program at the other end was reached already.
    void join(streams::Streams& streams, streams::StreamId stream, bool reached);
    // Sends bytes that were read from the socket before join().
    void send_first(base::Bytes bytes);
    void watch() { is_watched_ = true; }
    // Goes on with another stream, which gets everything that the program has sent.
    void try_again(streams::Streams& streams, streams::StreamId stream);
    // Writes everything that has come for the program.
    void flush();
    // Breaks the program's connection. Call it when the stream is gone.
    void reset(const base::Error& why) { socket_->reset(why); }

    streams::StreamId stream() const { return stream_; }
    bool has_reached() const { return reached_; }
    const std::string& peer_name() const { return socket_->peer_name(); }
    std::uint64_t bytes_read() const { return bytes_read_; }
    std::uint64_t bytes_for_program() const { return bytes_for_program_; }

private:
    // Receives the events of the program's socket.
    struct Program final : io::StreamHandler {
        explicit Program(StreamSocket& owner) : of(owner) {}
        void on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& owner) override;
        void on_writable() override;
        bool on_end() override;
        bool takes_last_bytes() const override { return of.streams_->has_memory(); }
        void on_closed(const base::Error& why) override;

        StreamSocket& of;
    };

    void on_opened() override;
    void on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner) override;
    void on_end() override;
    void on_room() override;
    void on_finished() override;
    void on_broken(const base::Error& why) override;
    void tell(Event event, base::ByteView bytes = {}) {
        if (is_watched_) {
            owner_.on_watched(*this, event, bytes);
        }
    }
    void list();
    void write();
    void read_more();
    void keep_early(base::ByteView bytes);

    Owner& owner_;
    streams::Streams* streams_;
    std::function<void()> on_opened_;
    streams::StreamId stream_ = 0;
    std::uint64_t bytes_read_ = 0;
    std::uint64_t bytes_for_program_ = 0;
    bool reached_ = false;
    bool is_watched_ = false;
    bool can_repeat_ = true;  // `early_` has everything
    base::Bytes early_;       // what the program has sent before the other one was reached
    std::vector<io::WriteChunk> to_write_;
    std::size_t unfinished_ = 0;  // bytes of the write that is under way
    bool to_end_ = false;         // the program gets the end after `to_write_`
    bool has_ended_ = false;      // the program sends nothing more
    bool is_listed_ = false;      // flush() will be called
    Program program_{*this};
    std::unique_ptr<io::Stream> socket_;
};

}  // namespace jetway::daemon
