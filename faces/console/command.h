// Command: a verb that asks routers something, while it runs. The command line and the debug
// terminal run the same commands; each is a Host.
//
//     start --> ask ... on_answer ... print --> finish
//
// The Host tells a command what came and what time it is. It sends the command's requests, shows
// its text and ends it. After finish() it doesn't call the command again.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/result.h"
#include "base/time.h"
#include "envelope/json.h"
#include "faces/console/moment.h"
#include "faces/console/request.h"

namespace jetway::console {

// The functions that a command can use.
class Host {
public:
    virtual ~Host() = default;

    // Sends a request and returns its id. The answer comes to on_answer() later, or an error such
    // as `timeout` in its place.
    virtual std::uint64_t ask(Request request) = 0;
    // Sends a request without waiting for an answer.
    virtual void send(Request request) = 0;
    virtual void forget(std::uint64_t id) = 0;
    // The address that the answer in on_answer() came from. It may be empty for errors.
    virtual std::string_view source() const = 0;
    // The address that answers come to; empty if no router is connected.
    virtual std::string address() = 0;

    // Whole lines, without control characters.
    virtual void print(const std::string& text) = 0;
    // One line about work that is not finished yet. The command line writes it to stderr.
    virtual void print_progress(const std::string& line) = 0;
    // A remark on a result, also for stderr. A host with only one stream leaves it out, because
    // scripts there take the last line for the result.
    virtual void print_remark(const std::string& line) { print_progress(line); }
    void warn(const std::string& text) { print_remark("warning: " + text); }
    // One event, without its newline. A reader that is too slow loses events, and sees how many.
    virtual void print_event(const std::string& line) = 0;
    virtual void count_lost_events(std::uint64_t count) = 0;
    // "<about>: <code>: <detail>", as an error.
    virtual void complain(const std::string& about, const base::Error& error) = 0;
    // `code` becomes the exit code of the command line: an error's code, or `incomplete` if only
    // some answered. Empty means success.
    virtual void finish(std::string_view code = {}) = 0;
    void fail(const std::string& about, const base::Error& error) {
        complain(about, error);
        finish(error.code);
    }

    virtual base::Instant now() const = 0;
    virtual WallTime wall() const = 0;
    virtual const std::string& home() const = 0;  // the machine of the router we are connected to
    virtual const std::string& machine() const = 0;  // the machine to ask: `at`
    virtual base::Duration timeout() const = 0;      // for an answer
    virtual std::string_view level() const = 0;      // the lowest level of events to show
    virtual bool colour() const = 0;
};

class Command {
public:
    virtual ~Command() = default;

    virtual void start(Host& host) = 0;
    virtual void on_answer(Host& host, std::uint64_t id,
                           const base::Result<envelope::Json>& answer) = 0;
    // Called at wake_at() or later.
    virtual void on_time(Host& /*host*/) {}
    virtual base::Instant wake_at() const { return base::never; }
    // Says what the command shows, if it never finishes by itself. Empty for all others.
    virtual std::string title() const { return {}; }
};

using CommandPtr = std::unique_ptr<Command>;

}  // namespace jetway::console
