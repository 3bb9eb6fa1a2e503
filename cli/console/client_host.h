// ClientHost: runs a command of faces/console/ on a client's connection, for the command line.
// Results go to stdout, complaints and progress to stderr.
#pragma once

#include <memory>
#include <string>

#include "cli/output.h"
#include "faces/console/command.h"
#include "runtime/client/client.h"

namespace jetway::cli {

// Sends a command's request and returns its id. `on_answer` gets the answer as JSON and the address
// that it came from, and returns whether more answers are wanted. Without `on_answer` the id is 0.
using OnJsonAnswer =
    std::function<bool(const base::Result<envelope::Json>& answer, std::string_view source)>;
std::uint64_t send_request(client::Client& client, const console::Request& request,
                           base::Duration timeout, OnJsonAnswer on_answer);

class ClientHost final : private console::Host {
public:
    struct Options {
        std::string machine{};  // the machine to ask; empty: the client's own
        base::Duration timeout{};
        bool colour = false;
    };

    ClientHost(client::Client& client, Options options);

    // Returns when the command has finished or the connection is gone.
    ExitCode run(console::Command& command);

private:
    std::uint64_t ask(console::Request request) override;
    void send(console::Request request) override;
    void forget(std::uint64_t id) override { client_.forget(id); }
    std::string_view source() const override { return source_; }
    std::string address() override { return client_.address(); }
    void print(const std::string& text) override;
    void print_progress(const std::string& line) override;
    void print_event(const std::string& line) override { print(line + "\n"); }
    void count_lost_events(std::uint64_t count) override;
    void complain(const std::string& about, const base::Error& error) override;
    void finish(std::string_view code) override;
    base::Instant now() const override { return client_.runtime().loop().fresh_now(); }
    console::WallTime wall() const override { return std::chrono::system_clock::now(); }
    const std::string& home() const override { return client_.machine_id(); }
    const std::string& machine() const override { return options_.machine; }
    base::Duration timeout() const override { return options_.timeout; }
    std::string_view level() const override { return "info"; }
    bool colour() const override { return options_.colour; }

    void on_answer(std::uint64_t id, const base::Result<envelope::Json>& answer,
                   std::string_view source);

    client::Client& client_;
    Options options_;
    console::Command* command_ = nullptr;
    std::string source_;
    // Ends with this object. The client may outlive it, and then still has callbacks.
    std::shared_ptr<const bool> here_ = std::make_shared<const bool>(true);
    bool told_ = false;  // the command has got news, and may want to wake at another time
    bool finished_ = false;
    bool complained_ = false;
    ExitCode exit_code_ = exit_yes;
};

}  // namespace jetway::cli
