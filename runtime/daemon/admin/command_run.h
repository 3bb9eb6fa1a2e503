// CommandRun: runs `doctor`, `ping` or `trace` for the HTTP listener. They are the commands of the
// command line, and the result is what they print with `--json`.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "faces/console/command.h"
#include "runtime/daemon/admin/router_requests.h"

namespace jetway::daemon {

class CommandRun final : private console::Host {
public:
    // Called once, in a turn of its own. It may destroy the CommandRun.
    using Done = std::function<void(const base::Result<envelope::Json>& result)>;

    // The command runs as if it were typed at `machine`. Both references are borrowed.
    CommandRun(io::Loop& loop, RouterRequests& requests, std::string verb, std::string destination,
               std::string machine, Done done);
    ~CommandRun() override { requests_.cancel(this); }
    CommandRun(const CommandRun&) = delete;
    CommandRun& operator=(const CommandRun&) = delete;

private:
    void start();
    void on_answer(const RouterRequests::Answer& answer);
    void on_timer();
    void set_timer();

    std::uint64_t ask(console::Request request) override;
    void send(console::Request request) override { forget(ask(std::move(request))); }
    void forget(std::uint64_t id) override { requests_.forget(id); }
    std::string_view source() const override { return source_; }
    std::string address() override { return requests_.address(); }
    void print(const std::string& text) override { result_ = envelope::parse_json(text); }
    void print_progress(const std::string& /*line*/) override {}
    void print_event(const std::string& /*line*/) override {}
    void count_lost_events(std::uint64_t /*count*/) override {}
    void complain(const std::string& /*about*/, const base::Error& error) override {
        result_ = error;
    }
    void finish(std::string_view /*code*/) override {}
    base::Instant now() const override { return now_; }
    console::WallTime wall() const override { return std::chrono::system_clock::now(); }
    const std::string& home() const override { return machine_; }
    const std::string& machine() const override { return machine_; }
    base::Duration timeout() const override;
    std::string_view level() const override { return "info"; }
    bool colour() const override { return false; }

    io::Loop& loop_;
    RouterRequests& requests_;
    std::string verb_;
    std::string destination_;
    std::string machine_;
    Done done_;
    console::CommandPtr command_;
    std::optional<base::Result<envelope::Json>> result_;
    std::string source_;   // of the present answer
    base::Instant now_{};  // when that has arrived, which is before it is parsed
    std::size_t answer_bytes_ = 0;
    io::Timer timer_;
};

}  // namespace jetway::daemon
