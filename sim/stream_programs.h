// StreamPrograms: pairs of programs that talk over byte streams, and what must be true of them.
//
//     open() ── a program at one router ═══ byte stream ═══ a program at another ◄── on_open()
//
// Each program sends bytes that only it sends, reads in its own time, and ends its side or breaks
// the connection. wrong() tells whether the promise of Streams held: all bytes have arrived, in
// order and each once, or both programs saw a broken connection. After expect_no_breaks(), only a
// program's own reset explains that.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/random.h"
#include "base/time.h"
#include "router/streams/streams.h"

namespace jetway::sim {

class StreamProgram final : public streams::Handler {
public:
    // It sends `size` bytes of the sequence `sends`, and expects those of the sequence `hears`.
    StreamProgram(streams::Streams& at, std::uint64_t sends, std::uint64_t hears,
                  std::uint64_t size, base::Random& random)
        : at_(&at), sends_(sends), hears_(hears), size_(size), random_(random) {}

    void join(streams::StreamId stream) { stream_ = stream; }
    // Perhaps reads some bytes, sends some, or ends its side.
    void act();
    // Breaks the connection.
    void reset();
    // The same after some last bytes, which the other program must get.
    void reset_after_sending();
    // Its router has ended.
    void kill() { over_ = true; }

    bool is_quiet = false;  // it neither sends nor ends

    bool has_reset() const { return has_reset_; }
    const std::string& why_broken() const { return why_broken_; }
    std::uint64_t sent_before_reset() const { return sent_before_reset_; }
    std::uint64_t size() const { return size_; }
    std::uint64_t received() const { return received_; }
    bool has_ended() const { return has_ended_; }  // its side
    bool heard_end() const { return heard_end_; }
    bool finished() const { return finished_; }
    bool over() const { return over_; }    // no more calls may come
    bool wrong() const { return wrong_; }  // a call or a byte was not the next one

private:
    void on_opened() override { wrong_ = wrong_ || received_ > 0 || over_; }
    void on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner) override;
    void on_end() override;
    void on_room() override {}
    void on_finished() override;
    void on_broken(const base::Error& why) override;

    void send(std::uint64_t count);

    streams::Streams* at_;
    std::uint64_t sends_;
    std::uint64_t hears_;
    std::uint64_t size_;
    base::Random& random_;
    streams::StreamId stream_ = 0;
    std::uint64_t sent_ = 0;
    std::uint64_t received_ = 0;
    std::size_t unread_ = 0;
    std::uint64_t sent_before_reset_ = 0;
    std::string why_broken_;
    bool has_reset_ = false;
    bool has_ended_ = false;
    bool heard_end_ = false;
    bool finished_ = false;
    bool over_ = false;
    bool wrong_ = false;
};

class StreamPrograms {
public:
    // `most` is how many bytes a program sends at most.
    StreamPrograms(std::uint64_t most, base::Random random) : most_(most), random_(random) {}
    StreamPrograms(const StreamPrograms&) = delete;
    StreamPrograms& operator=(const StreamPrograms&) = delete;

    // From now on, programs sometimes refuse a connection, and sometimes break it.
    void allow_resets(bool allowed) { resets_ = allowed; }
    // No fault explains a break of the streams that are opened from now on.
    void expect_no_breaks() { expects_no_breaks_ = true; }
    // While this is true, half of the new programs are quiet, and the others reset more often.
    void keep_some_quiet(bool quiet);
    // True if no program at this router has anything to do.
    bool are_quiet(const streams::Streams& at) const;

    // A program at this router connects to one at `machine`.
    void open(streams::Streams& at, std::string_view machine, base::Instant now);
    // Another machine has opened a stream. Call it from Streams::OnOpen.
    void on_open(streams::Streams& at, streams::StreamId stream, base::ByteView request);
    // Lets each program at this router do something. Returns false if there is none.
    bool act(const streams::Streams& at);
    // The router has ended, and its programs with it.
    void kill(const streams::Streams& at);

    bool are_over() const { return running_.empty(); }
    // Says what was wrong. Empty if nothing was. Call it when all are over.
    std::string wrong() const;

    std::size_t opened() const { return pairs_.size(); }
    std::size_t finished() const;  // programs whose connection came to a good end
    std::size_t broken() const;    // programs that had received something when it broke

private:
    struct Pair {
        std::unique_ptr<StreamProgram> from;
        // There are several if the message that opens the stream has come to two routers, or again
        // to a router that had restarted.
        std::vector<std::unique_ptr<StreamProgram>> to;
        bool must_survive = false;
    };
    std::unique_ptr<StreamProgram> start(streams::Streams& at, std::uint64_t sends,
                                         std::uint64_t hears);
    template <typename Count>
    std::size_t count(Count&& counts) const;

    std::uint64_t most_;
    base::Random random_;
    bool resets_ = false;
    bool expects_no_breaks_ = false;
    bool some_quiet_ = false;
    std::vector<Pair> pairs_;
    std::unordered_map<const streams::Streams*, std::vector<StreamProgram*>> running_;
};

}  // namespace jetway::sim
