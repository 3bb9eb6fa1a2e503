// DebugSession: one user at a debug terminal. Lines of text come in, text goes out. It opens
// nothing and reads no clock: its owner moves the bytes, sends the requests, and says what came and
// when.
//
//     idle --line--> running a command --finish--> idle           the answer, then its end
//                        |  more lines wait
//                        +--`events` never finishes: the next line ends it
//
// An answer ends with an empty line, or with a prompt after the verb `prompt`. A line that makes no
// sense is answered with `error: ...`.
//
// It promises:
// - It keeps at most `input` bytes of lines that wait, plus one read. wants_input() says when to
//   stop reading.
// - It keeps at most `output` bytes of text, plus one answer. While that much waits, no command
//   begins, and events are dropped and counted ("37 events lost").
// - Each request has a deadline. An idle session has none.
//
// Its owner decides who may connect, and closes clients that don't read. The router decides who may
// change it.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/pending_requests.h"
#include "faces/console/command.h"
#include "faces/console/line_reader.h"
#include "faces/console/words.h"

namespace jetway::console {

class DebugSession final : private Host {
public:
    static constexpr std::size_t longest_line = 4'096;
    static constexpr std::size_t input = 65'536;   // bytes
    static constexpr std::size_t output = 65'536;  // bytes

    // How an answer ends.
    enum class Ending { empty_line, prompt, nothing };

    struct Options {
        std::string machine;  // the machine of the router that the terminal belongs to
        std::string at{};     // the machine to ask at first; empty: the same
        Ending ending = Ending::empty_line;
        bool colour = false;
        // Returns the address that answers come to. Needed for `trace`.
        std::function<std::string()> address{};
        // Says whether a token is right. If empty, no token is needed.
        std::function<bool(std::string_view token)> check_token{};
    };

    struct Moment {
        base::Instant now{};
        WallTime wall{};
    };

    explicit DebugSession(Options options);
    ~DebugSession() override;
    DebugSession(const DebugSession&) = delete;
    DebugSession& operator=(const DebugSession&) = delete;

    void on_bytes(base::ByteView bytes, Moment moment);
    // Input has ended: the session finishes the commands that were typed, then it ends.
    void on_end(Moment moment);
    // Ends the command that runs, as Ctrl-C does.
    void interrupt(Moment moment);
    // An answer to a request. Unknown ids are ignored.
    void on_answer(std::uint64_t id, const base::Result<envelope::Json>& answer,
                   std::string_view source, Moment moment);
    bool waits_for(std::uint64_t id) const { return pending_.contains(id); }
    // To be called at wake_at() or later.
    void on_time(Moment moment);
    base::Instant wake_at() const;

    struct SentRequest {
        std::uint64_t id = 0;  // 0: no answer is expected
        Request request;
    };
    // The requests to send since the last call. The session keeps their deadlines itself.
    std::vector<SentRequest> take_requests();
    bool has_requests() const { return !requests_.empty(); }
    // The text to write. Call it again after that is written.
    std::string take_output(Moment moment);
    std::size_t output_size() const { return output_.size(); }

    bool wants_input() const { return !ended() && lines_.waiting() < input; }
    bool ended() const { return ended_; }
    // True if no command runs and no line waits.
    bool idle() const { return command_ == nullptr && lines_.waiting() == 0; }
    // True if the command that runs ends only when the next line comes.
    bool follows() const { return command_ != nullptr && !command_->title().empty(); }

    std::string prompt() const;

    struct Counters {
        std::uint64_t lines = 0;
        std::uint64_t refused = 0;  // lines that made no sense
        std::uint64_t lost = 0;     // events
    };
    const Counters& counters() const { return counters_; }

private:
    struct PendingRequest {
        bool many = false;       // more than one answer may come
        bool to_router = false;  // the answer must be an object
        std::string destination;
    };

    std::uint64_t ask(Request request) override;
    void send(Request request) override { requests_.push_back({0, std::move(request)}); }
    void forget(std::uint64_t id) override { pending_.take(id); }
    std::string_view source() const override { return source_; }
    std::string address() override { return options_.address ? options_.address() : std::string(); }
    void print(const std::string& text) override;
    void print_progress(const std::string& line) override;
    void print_remark(const std::string& /*line*/) override {}
    void print_event(const std::string& line) override;
    void count_lost_events(std::uint64_t count) override;
    void complain(const std::string& about, const base::Error& error) override;
    void finish(std::string_view /*code*/) override { finished_ = true; }
    base::Instant now() const override { return moment_.now; }
    WallTime wall() const override { return moment_.wall; }
    const std::string& home() const override { return options_.machine; }
    const std::string& machine() const override { return machine_; }
    base::Duration timeout() const override { return timeout_; }
    std::string_view level() const override { return level_; }
    bool colour() const override { return options_.colour; }

    bool is_full() const { return output_.size() >= output; }
    void go_on();
    void run_line(const LineReader::Line& line);
    void end_command();
    void end_answer();
    void refuse(const std::string& why);
    void print_lost();

    // The verbs that change only the session.
    base::Result<void> run_own_verb(const Words& words);
    base::Result<void> set_machine(const Words& words);
    base::Result<void> set_level(const Words& words);
    base::Result<void> set_prompt(const Words& words);
    base::Result<void> help(const Words& words);
    void take_token(const std::vector<std::string>& words);

    Options options_;
    std::string machine_;
    Moment moment_;
    LineReader lines_;
    bool no_more_input_ = false;
    bool ended_ = false;
    bool admitted_;  // the token was right, or none is needed

    CommandPtr command_;
    base::Duration timeout_{};  // of the command
    bool finished_ = false;
    base::PendingRequests<PendingRequest> pending_;
    std::vector<SentRequest> requests_;  // not taken yet
    std::string source_;                 // of the answer that is being handled

    std::string_view level_ = "info";
    base::Instant level_until_ = base::never;
    std::string output_;
    std::uint64_t lost_ = 0;  // events since the user was told
    Counters counters_;
};

}  // namespace jetway::console
