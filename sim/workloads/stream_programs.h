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
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/random.h"
#include "base/time.h"
#include "router/streams/streams.h"

namespace jetway::sim {

class StreamProgram final : public streams::Handler {
public:
    // Its end of the stream. The calls are those of streams::Streams.
    class Socket {
    public:
        virtual ~Socket() = default;
        virtual void accept(streams::Handler& program) = 0;
        virtual void send(base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner) = 0;
        virtual std::size_t room() const = 0;
        virtual void passed_on(std::size_t bytes) = 0;
        virtual void end() = 0;
        virtual void reset(const base::Error& why, bool after_sent) = 0;
    };

    // It sends `size` bytes of the sequence `sends`, and expects those of the sequence `hears`.
    StreamProgram(std::uint64_t sends, std::uint64_t hears, std::uint64_t size, bool is_secret,
                  base::Random& random)
        : sends_(sends), hears_(hears), size_(size), is_secret_(is_secret), random_(random) {}

    // True if these bytes end in some that a secret program has sent.
    static bool looks_secret(base::ByteView bytes);

    void join(std::unique_ptr<Socket> socket) { socket_ = std::move(socket); }
    void accept() { socket_->accept(*this); }
    // It got no stream.
    void refuse(const base::Error& why) { on_broken(why); }
    // Perhaps reads some bytes, sends some, or ends its side.
    void act();
    // Breaks the connection.
    void reset();
    // The same after some last bytes, which the other program must get.
    void reset_after_sending();
    // Its router has ended.
    void kill() { over_ = true; }

    bool is_quiet = false;  // it neither sends nor ends

    bool is_secret() const { return is_secret_; }
    bool has_reset() const { return has_reset_; }
    const base::Error& why_broken() const { return why_broken_; }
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

    std::unique_ptr<Socket> socket_;
    std::uint64_t sends_;
    std::uint64_t hears_;
    std::uint64_t size_;
    bool is_secret_;
    base::Random& random_;
    std::uint64_t sent_ = 0;
    std::uint64_t received_ = 0;
    std::size_t unread_ = 0;
    std::uint64_t sent_before_reset_ = 0;
    base::Error why_broken_;
    bool has_reset_ = false;
    bool has_ended_ = false;
    bool heard_end_ = false;
    bool finished_ = false;
    bool over_ = false;
    bool wrong_ = false;
};

class StreamPrograms {
public:
    using Place = std::uint64_t;  // a router, in one of its lives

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
    bool are_quiet(Place at) const;

    // Starts the first program of a pair. Give it a stream, or refuse it. Pairs are numbered from 0.
    // `is_allowed`: no access rule stands in its way.
    StreamProgram& open(Place at, bool is_secret = false, bool is_allowed = true);
    // The stream of that pair has come to a router.
    void on_open(Place at, std::uint64_t number, std::unique_ptr<StreamProgram::Socket> socket);
    // Lets each program at this router do something. Returns false if there is none.
    bool act(Place at);
    // The router has ended, and its programs with it.
    void kill(Place at);

    bool are_over() const { return running_.empty(); }
    bool is_over(std::size_t pair) const;
    // Says what was wrong. Empty if nothing was. Call it when all are over.
    std::string wrong() const;
    // The same for the bytes of one pair, even if it has broken.
    std::string wrong_with_bytes(std::size_t pair) const;
    // Says why a pair that had to survive has broken, unless its own programs are the cause.
    std::optional<base::Error> unexplained_break(std::size_t pair) const;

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
    std::unique_ptr<StreamProgram> start(Place at, std::uint64_t sends, std::uint64_t hears,
                                         bool is_secret);
    template <typename Count>
    std::size_t count(Count&& counts) const;

    std::uint64_t most_;
    base::Random random_;
    bool resets_ = false;
    bool expects_no_breaks_ = false;
    bool some_quiet_ = false;
    std::vector<Pair> pairs_;
    std::unordered_map<Place, std::vector<StreamProgram*>> running_;
};

}  // namespace jetway::sim
