// Session: the server side of one client's 9P connection: bytes in, calls of Files, bytes out.
//
//     no version --Tversion--> versioned --Tattach--> fids --Twalk, Topen, …--> more fids
//         ^                        |
//         +-- Tversion again: frees all fids and drops all requests
//
//     a request:  waiting (its fid is busy) --> running --reply--> answered
//                                                |--flushed: answered soon, or dropped; then Rflush
//                                                +--in the background: the next one may run
//
// It keeps the promises of docs/svc.md about fids, tags, flushes and order. No client can make it
// store more than its limits. Files (file.h) provide the content, and the caller has the socket.
// When broken() is set, the client has violated the protocol or a limit, and the caller must
// disconnect. Sources: Plan 9's manual, section 5; for 9P2000.L, diod's protocol.md.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "protocols/ninep/file.h"
#include "protocols/ninep/message.h"

namespace jetway::ninep {

struct SessionLimits {
    std::uint32_t msize = 1U << 20U;  // the longest message, in bytes
    std::size_t fids = 16'384;
    std::size_t requests = 1'024;     // unanswered ones
    std::size_t held = 8U << 20U;     // bytes of unanswered requests; above it, reading pauses
    std::size_t output = 4U << 20U;   // bytes to be written; above it, reading pauses
    std::size_t unread = 32U << 20U;  // bytes to be written; above it, the session is broken
};

// The user that a client says it acts for.
struct User {
    std::string uname;
    std::uint32_t n_uname = no_uid;
};

// Totals of all sessions of a server.
struct SessionCounters {
    std::uint64_t requests = 0;
    std::uint64_t errors = 0;     // requests answered with an error
    std::uint64_t refused = 0;    // because of a limit
    std::uint64_t malformed = 0;  // messages that the dialect does not have, or with wrong fields
    std::uint64_t flushed = 0;
    std::uint64_t unread = 0;  // sessions that ended because the client didn't read its answers
};

class Session {
public:
    // Returns the root directory for a user who attaches.
    using OnAttach = std::function<base::Result<std::unique_ptr<File>>(const User&)>;

    // `counters` is borrowed.
    Session(const SessionLimits& limits, OnAttach on_attach, SessionCounters& counters);
    ~Session();  // flushes all requests and destroys all files
    Session(const Session&) = delete;
    Session& operator=(const Session&) = delete;

    // Handles the next bytes from the client. While wants_input() is false, it only stores them,
    // and take_output() handles them later.
    void on_bytes(base::ByteView bytes);
    // Returns the bytes to write now. Call it only when earlier output has been written.
    base::Bytes take_output();
    // `ready` is called when output appears after there was none or while wants_input() is false,
    // and when the session breaks.
    void on_output(std::function<void()> ready) { ready_ = std::move(ready); }
    std::size_t output_size() const { return out_.size(); }
    // False when the client should not be read for now.
    bool wants_input() const { return out_.size() <= limits_.output && held_ <= limits_.held; }
    // Why the connection must be closed, if it must.
    const std::optional<base::Error>& broken() const { return broken_; }

    // About how many bytes of memory the session needs: for messages, and for its files, but not
    // for what these contain.
    std::size_t memory() const {
        constexpr std::size_t file = 1'024;
        return out_.size() + held_ + reader_.held() + fids_.size() * file;
    }
    std::size_t fids() const { return fids_.size(); }
    std::size_t requests() const { return requests_.size(); }
    Dialect dialect() const { return dialect_; }

private:
    // A request until it is answered.
    class Request final : public PendingRequest {
    public:
        Request(Session& session, const Message& message, std::size_t length);

        void run_in_background() override;
        void pipeline() override;
        void on_flush(std::function<void()> on_flush) override;
        bool abandoned() const override { return session_ == nullptr; }

        void abandon() { session_ = nullptr; }
        std::function<void()> take_on_flush() { return std::exchange(on_flush_, nullptr); }
        // The answering message, without its fields.
        Message answer() const;

        const Tag tag;
        const Type type;
        const Fid fid;
        const std::size_t size;       // of the message
        Fid reserved = no_fid;        // the fid that this request creates
        base::Bytes bytes;            // the message, while it waits for its fid
        bool flushed = false;         // the File was asked to answer soon
        bool irrevocable = false;     // a clunk or remove: a flush waits for its answer
        std::vector<Tag> flushes;     // the Tflush requests that wait for it
        Tag flushing = no_tag;        // for a Tflush: the request that it waits for
        std::unique_ptr<File> start;  // for a Tattach: the root, while its aname is walked

    private:
        Session* session_;
        std::function<void()> on_flush_;
    };
    using RequestPtr = std::shared_ptr<Request>;

    // How far a 9P2000 client has read a directory.
    struct DirectoryState {
        std::uint64_t offset = 0;  // in bytes
        std::uint64_t cookie = 0;
    };
    struct FidState {
        std::unique_ptr<File> file;          // null while an attach or a walk creates it
        RequestPtr current;                  // the others wait for it
        std::deque<RequestPtr> waiting;      // in order
        std::vector<RequestPtr> background;  // running; nothing waits for them
        std::vector<RequestPtr> pipelined;   // running; reads and writes don't wait for them
        bool starting = false;               // start_waiting() is on the stack
        DirectoryState directory;

        bool can_start(Type type) const {
            return current == nullptr &&
                   (pipelined.empty() || type == Type::tread || type == Type::twrite);
        }
    };

    bool on_message(base::ByteView whole);
    void on_version(const Message& message);
    void on_flush(const Message& message);
    void reset();
    void begin(const Message& message, base::ByteView whole);
    void start_waiting(Fid fid);
    void unblock(const Request& request, std::vector<RequestPtr> FidState::*list);

    // Fids. A reserved one exists, but can't be used before assign().
    File* file_of(Fid fid);
    FidState* state_of(Fid fid);
    bool reserve(const RequestPtr& request, Fid fid);
    void assign(Fid fid, std::unique_ptr<File> file);
    void free(Fid fid);
    void end_background(Fid fid);
    // Files are destroyed when none of their calls is on the stack.
    void destroy_later(std::unique_ptr<File> file);
    void destroy_files();

    // Requests, by type: requests.cpp.
    void run(const RequestPtr& request, const Message& message);
    void run_attach(const RequestPtr& request, const Message& message);
    void run_walk(const RequestPtr& request, const Message& message);
    void run_open(const RequestPtr& request, const Message& message);
    void run_create(const RequestPtr& request, const Message& message);
    void run_read(const RequestPtr& request, const Message& message);
    void run_write(const RequestPtr& request, const Message& message);
    void run_clunk(const RequestPtr& request, const Message& message);
    void run_stat(const RequestPtr& request, const Message& message);
    void run_change(const RequestPtr& request, const Message& message);
    void run_linux(const RequestPtr& request, const Message& message);
    void run_readdir(const RequestPtr& request, const Message& message);
    void read_entries(const RequestPtr& request, std::uint64_t cookie, std::uint32_t wanted);
    // Sends an error to the client; any other result goes to `then`.
    template <typename Value, typename Then>
    Reply<Value> reply(const RequestPtr& request, Then then);
    Reply<Opened> reply_opened(const RequestPtr& request, const OpenMode& mode);

    void answer(const RequestPtr& request, const Message& message);
    void answer(const RequestPtr& request, const base::Error& why);
    void finish(const RequestPtr& request);
    void put(const Message& message);
    void put_error(Tag tag, const base::Error& why);

    SessionLimits limits_;
    OnAttach on_attach_;
    SessionCounters& counters_;
    MessageReader reader_;
    bool versioned_ = false;
    Dialect dialect_ = Dialect::plain;
    std::uint32_t msize_ = 8192;
    std::map<Fid, FidState> fids_;
    std::map<Tag, RequestPtr> requests_;
    std::size_t held_ = 0;  // bytes of these requests
    base::Bytes out_;
    std::function<void()> ready_;
    std::optional<base::Error> broken_;
    std::vector<std::unique_ptr<File>> to_destroy_;
};

}  // namespace jetway::ninep
