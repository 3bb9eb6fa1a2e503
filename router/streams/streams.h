// Streams: carries the bytes of TCP connections, or of anything like them, through the mesh.
//
//     psql ──TCP──► router A ═══════ router B ═══════ router C ──TCP──► postgres
//                   one end          only forwards    the other end
//
// A stream has two ends, each at a router. This class has all ends of one router. Each end keeps
// the bytes of its program until the other end has them. So any router between them can die: the
// bytes are sent again by another way.
//
// Promises: all bytes arrive, in order and each once, and then the end of the stream. If that is
// not possible, because an end is gone or can't be reached, both programs see a broken connection,
// and never a clean end. A slow program stops the one that sends to it, and nobody else. Memory and
// work are bounded, and an idle stream costs neither.
// Left to others: the way of the messages (Carrier), and the sockets (Handler).
//
//     In each turn of the loop:   on_message(), send(), passed_on(), …    any number of times
//                                 turn(now)                               at the end, always
//
// A short stream, with what each side calls and hears:
//
//     open(machine, request, handler) ────────────► on_open(id, machine, request)
//     handler.on_opened()             ◄──────────── accept(id, handler)       or reset(id, error)
//     send(id, bytes)                 ────────────► handler.on_bytes(bytes)
//                                                   passed_on(id, count)      when it has taken them
//     end(id)                         ────────────► handler.on_end()
//     handler.on_bytes(), on_end()    ◄──────────── send(id, bytes), end(id)
//     handler.on_finished()                         handler.on_finished()
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/bytes.h"
#include "base/deadlines.h"
#include "base/fair_share.h"
#include "base/random.h"
#include "base/result.h"
#include "base/time.h"
#include "envelope/stream_request.h"
#include "router/streams/idle_budgets.h"
#include "router/streams/records.h"

namespace jetway::streams {

// The number of a stream's end at this router; never 0.
using StreamId = std::uint64_t;

struct Options {
    std::size_t most = 16'384;                           // streams at this router
    std::size_t window = std::size_t{4} << 20U;          // of one stream, before WindowGrowth
    std::size_t memory = std::size_t{128} << 20U;        // bytes of all streams, sent and received
    base::Duration patience = std::chrono::seconds(15);  // for a machine that doesn't answer
    bool is_patience_fixed = false;  // else a machine with a sound route gets longer
    bool is_bound_by_files = false;  // the limit on open files has set `most`

    std::string how_to_get_more() const;
};

// Carries messages to other routers. It may lose, repeat and reorder them. It must not call
// Streams while it is called.
class Carrier {
public:
    // True if the mesh has a route to that machine, and no link of it is suspect.
    virtual bool has_sound_route(std::string_view /*machine*/) const { return false; }
    virtual PathTraits path_to(std::string_view /*machine*/) const { return {}; }
    virtual ~Carrier() = default;

    using Sent = envelope::StreamSent;
    // Sends one message: `head`, then `bytes`. `head` must be copied. To keep `bytes`, keep
    // `*owner`; if there is no owner, copy them. After `full`, there must be another turn when
    // there is room again.
    virtual Sent send(std::string_view machine, base::ByteView head, base::ByteView bytes,
                      const std::shared_ptr<base::Bytes>* owner) = 0;
};

// The program at this end of a stream. It must exist until on_finished(), on_broken() or reset().
// Each call may call anything of Streams but on_message() and turn().
class Handler {
public:
    virtual ~Handler() = default;
    // The other program was reached. Only for open().
    virtual void on_opened() = 0;
    // The next bytes for this program. To keep them, keep `*owner`; if there is no owner, copy
    // them. Call passed_on() when the program has taken them.
    virtual void on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner) = 0;
    // The other program has ended its side. This one can go on sending.
    virtual void on_end() = 0;
    // room() was 0, and isn't any more.
    virtual void on_room() = 0;
    // The other end has received more bytes: see Streams::progress().
    virtual void on_acknowledged() {}
    // Both programs have ended their side, and everything has arrived. The stream is gone.
    virtual void on_finished() = 0;
    // The stream is gone, and bytes may be lost. Show the program a broken connection.
    virtual void on_broken(const base::Error& why) = 0;
};

struct Counters {
    std::uint64_t opened = 0;  // by programs of this machine
    std::uint64_t asked = 0;   // by other machines
    std::uint64_t finished = 0;
    std::uint64_t broken = 0;
    std::uint64_t refused = 0;  // there were too many streams

    std::uint64_t bytes_sent = 0;      // that have arrived; each counts once
    std::uint64_t bytes_received = 0;  // each counts once
    std::uint64_t bytes_repeated = 0;  // sent again
    std::uint64_t bytes_dropped = 0;   // there was no memory for them; they are sent again

    std::uint64_t messages_sent = 0;
    std::uint64_t messages_received = 0;
    std::uint64_t malformed = 0;       // they can't be read, or contradict themselves
    std::uint64_t unknown = 0;         // they belong to a stream that isn't known here
    std::uint64_t resets_dropped = 0;  // there were too many at once
};

class Streams {
public:
    // Another machine asks for a stream. `request` says to which service. Answer with accept() or
    // reset(), now or later.
    using OnOpen = std::function<void(StreamId, std::string_view machine, base::ByteView request)>;

    // The longest request, in bytes.
    static constexpr std::size_t most_request = 8'192;

    // `machine` is this one. `carrier` must outlive this object. `random` must be seeded with
    // another number at each start of the router.
    Streams(const Options& options, std::string machine, Carrier& carrier, OnOpen on_open,
            base::Random random);
    Streams(const Streams&) = delete;
    Streams& operator=(const Streams&) = delete;

    // Streams that are open keep what they have.
    void set_options(const Options& options) { options_ = options; }
    // The carrier runs over other streams, which need several round trips to open.
    void set_nested() { is_nested_ = true; }
    // The streams of `other` count for the limits here, too. It must outlive all calls.
    void share_limits_with(const Streams& other) { other_ = &other; }

    // Opens a stream. `request` is a msgpack map (docs/protocol.md, "Messages of a stream"). The error has the
    // code `overloaded` or `too-large`.
    base::Result<StreamId> open(std::string_view machine, base::ByteView request, Handler& handler,
                                base::Instant now);
    // Returns false if the stream is gone. Then the handler isn't called.
    bool accept(StreamId stream, Handler& handler);

    // These do nothing if the stream is gone.
    //
    // While the stream is open, it waits this long for a machine that doesn't answer. Zero means
    // Options::patience.
    void set_outage_timeout(StreamId stream, base::Duration outage_timeout);
    void set_label(StreamId stream, const std::string& service, const std::string& owner);
    // Sends bytes of the program; also before on_opened(). `owner` owns them, or is null.
    void send(StreamId stream, base::ByteView bytes, const std::shared_ptr<base::Bytes>* owner);
    // How many bytes the stream takes now. send() always takes all, but read nothing more from the
    // program while this is 0.
    std::size_t room(StreamId stream) const;
    // For a program that chooses its next bytes as late as possible.
    struct Progress {
        std::size_t unacknowledged = 0;
        const Budget* budget = nullptr;  // null if the stream is gone
    };
    Progress progress(StreamId stream) const;
    // How much to read from the program at once. Never 0, and about room() when memory is short.
    std::size_t read_bytes_max(StreamId stream) const;
    // The program has taken so many of the bytes that on_bytes() has brought.
    void passed_on(StreamId stream, std::size_t bytes);
    // The program has ended its side, and sends nothing more. It may still receive.
    void end(StreamId stream);
    // Refuses the stream, or breaks it at once. The other program sees a broken connection, and its
    // router gets the error. This handler isn't called any more.
    void reset(StreamId stream, const base::Error& why);
    // The program has reset its connection. As with TCP, the other program first gets the bytes
    // that were sent before, unless it has stopped reading. Then both handlers get on_broken(), or
    // on_finished() if nothing was missing. No more bytes come for this one.
    void reset_after_sent(StreamId stream, const base::Error& why);

    // A message has come from another router. `owner` owns it, or is null.
    void on_message(base::ByteView body, const std::shared_ptr<base::Bytes>* owner,
                    base::Instant now);
    // The way to this machine has changed, is lost, or is back; or the machine has restarted. The
    // streams to it find out at once what has arrived there. If the old way still delivers, they
    // don't repeat `open`: the first one could arrive after the stream has ended, and begin another.
    void on_way_changed(std::string_view machine, base::Instant now, bool old_way_delivers = false);
    // The way may be broken. Idle streams ask whether the machine is there, so their timeout runs.
    void on_way_suspect(std::string_view machine, base::Instant now);

    // There will be no way to this machine soon. Only streams with their own outage timeout wait for one.
    void on_way_failed(std::string_view machine, const base::Error& why, base::Instant now);
    // Breaks all streams with this machine, without telling it.
    void break_all(std::string_view machine, const base::Error& why);

    // Sends what can be sent. Each call does a bounded amount of work.
    void turn(base::Instant now);
    // When to call turn() even if nothing else happens. If that is not after now, look at the
    // sockets without waiting, and call it again.
    base::Instant next_deadline() const { return unfinished_ ? now_ : deadlines_.next(); }
    // True if turn() has nothing to do until next_deadline().
    bool is_idle() const {
        return turns_.empty() && answers_.empty() && news_.empty() && resets_.empty() &&
               gone_.empty() && leaving_.empty();
    }

    // The sending side of a stream that has just broken; null for any other one.
    const Outgoing* rest_of(StreamId stream) const {
        return !gone_.empty() && gone_.back()->end.number() == stream ? &gone_.back()->end.out()
                                                                      : nullptr;
    }

    struct View {
        StreamId id = 0;
        std::uint64_t name = 0;    // the same at both ends: the id at the end that opened it
        std::string_view machine;  // of the other end
        bool opened_here = false;
        std::string_view state;  // `opening`, `asked`, `open`, `finished` or `broken`
        base::Instant since;
        std::uint64_t sent = 0;      // bytes that this program has sent
        std::uint64_t received = 0;  // bytes that came for this program
        std::size_t kept = 0;        // bytes that the other end has not received yet
        std::size_t unread = 0;      // bytes that this program has not taken yet
        const Stream::Label* label = nullptr;
        bool has_ended = false;     // this program sends no more
        bool is_delivered = false;  // the other end has all bytes, and their end
    };
    // All streams, in the order of their machines.
    std::vector<View> list() const;
    std::size_t size() const { return streams_.size(); }
    std::size_t held() const { return held_; }  // bytes that count for Options::memory
    bool has_memory() const { return free() > 0; }
    const Counters& counters() const { return counters_; }

private:
    // How many bytes a program may be ahead of its stream.
    static constexpr std::size_t most_unsent = std::size_t{512} << 10U;

    struct Reset {
        std::string machine;
        base::Bytes message;
    };

    Stream* find(StreamId id) const;
    Stream* find(const Message& message) const;
    bool has_place(std::size_t taken) const {
        const std::size_t all = size() + (other_ != nullptr ? other_->size() : 0);
        return base::FairShare::room(taken, options_.most - std::min(options_.most, all)) > 0;
    }
    StreamId new_id();
    Stream& add(std::string_view machine, End end, base::Instant now);
    void forget(Stream& stream);
    void remove_gone();

    std::size_t held_by_all() const { return held_ + (other_ != nullptr ? other_->held_ : 0); }
    std::size_t free() const { return options_.memory - std::min(options_.memory, held_by_all()); }
    // How many bytes a stream may have at this end now: a part of the free memory, at most `most`,
    // and always a few. So streams that nobody reads leave something for the others.
    std::size_t share(std::size_t most) const;
    // How many unread bytes the stream may have now.
    std::size_t receive_limit(const Stream& stream) const;
    // How many bytes may be under way for a stream or a machine that now has `under_way`.
    std::size_t send_limit(std::size_t under_way) const;
    // Returns `owner`, or null if the bytes must be copied.
    const std::shared_ptr<base::Bytes>* shared(base::ByteView bytes,
                                               const std::shared_ptr<base::Bytes>* owner) const;
    // Brings everything that depends on this stream up to date. Call it after every change.
    void settle(Stream& stream);
    void set_deadline(Stream& stream);
    // A stream is in each list at most once. `is_in` says whether it is.
    static void enlist(std::deque<StreamId>& list, bool Stream::*is_in, Stream& stream);
    Stream* take_first(std::deque<StreamId>& list, bool Stream::*is_in);
    void list_turn(Peer& peer);

    void on_open(const Message& message);
    void on_data(Stream& stream, Message message);
    void break_off(Stream& stream, base::Error why);
    void send_reset(std::string_view machine, std::uint64_t to, std::uint64_t from,
                    const base::Error& why);

    // pending_reset.cpp
    void on_reset(Stream& stream, base::Error why);
    void settle_pending_reset(Stream& stream);
    void check_progress(Stream& stream) const;

    // The parts of turn().
    void meet_deadlines();
    void on_deadline(Stream& stream);
    base::Duration timeout_for(const Stream& stream) const;
    base::Instant ask_at(const Stream& stream) const;
    base::Instant give_up_at(const Stream& stream) const;
    void give_up(Peer& peer, base::Duration timeout);
    void keep_waiting(Stream& stream);
    void send_resets();
    void send_answers();
    void send_bytes();
    bool send_message(Stream& stream, std::size_t most);
    void tell_programs();
    void tell(Stream& stream);

    Options options_;
    std::string machine_;
    Carrier* carrier_;
    const Streams* other_ = nullptr;
    OnOpen on_open_;
    base::Random random_;
    Counters counters_;
    bool is_nested_ = false;
    base::Instant now_{};
    std::uint64_t turn_ = 0;
    bool unfinished_ = false;  // the last turn has left something to do

    std::unordered_map<StreamId, std::unique_ptr<Stream>> streams_;
    std::map<std::string, Peer, std::less<>> peers_;
    IdleBudgets idle_budgets_;
    base::Deadlines<StreamId> deadlines_;
    std::size_t held_ = 0;
    std::size_t opened_here_ = 0;

    std::deque<Peer*> turns_;       // machines that something can be sent to
    std::deque<StreamId> answers_;  // streams that owe a message
    std::deque<StreamId> news_;     // streams whose program must be told something
    std::deque<Reset> resets_;
    base::Bytes head_;  // scratch of send_message()

    // They are removed at the end of a turn, because functions that use them may be running.
    std::vector<std::unique_ptr<Stream>> gone_;
    std::vector<Peer*> leaving_;
};

}  // namespace jetway::streams
