// DoctorRequests: runs `jetway doctor` for the HTTP listener. It asks every router of the mesh, so
// all clients that ask at the same time share one run.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/pending_requests.h"
#include "faces/console/command.h"
#include "runtime/daemon/in_process.h"
#include "runtime/io/timer.h"

namespace jetway::daemon {

class DoctorRequests final : private console::Host {
public:
    // Called once, in a turn of its own.
    using Done = std::function<void(const base::Result<envelope::Json>& findings)>;

    // `carriers` is borrowed.
    explicit DoctorRequests(Carriers& carriers);

    // `client` is for cancel(). It asks once at a time.
    void run(const void* client, Done done);
    void cancel(const void* client) { waiting_.erase(client); }

private:
    void on_timer();
    void on_envelope(const envelope::EnvelopeView& view);

    std::uint64_t ask(console::Request request) override;
    void send(console::Request request) override { forget(ask(std::move(request))); }
    void forget(std::uint64_t id) override { pending_.take(id); }
    std::string_view source() const override { return {}; }
    std::string address() override { return terminal_->address(); }
    void print(const std::string& text) override { result_ = envelope::parse_json(text); }
    void print_progress(const std::string& /*line*/) override {}
    void print_event(const std::string& /*line*/) override {}
    void count_lost_events(std::uint64_t /*count*/) override {}
    void complain(const std::string& /*about*/, const base::Error& error) override {
        result_ = error;
    }
    void finish(std::string_view /*code*/) override {}
    base::Instant now() const override { return carriers_.loop().now(); }
    console::WallTime wall() const override { return std::chrono::system_clock::now(); }
    const std::string& home() const override { return carriers_.router().options().machine; }
    const std::string& machine() const override { return home(); }
    base::Duration timeout() const override { return std::chrono::seconds(5); }
    std::string_view level() const override { return "info"; }
    bool colour() const override { return false; }

    Carriers& carriers_;
    std::map<const void*, Done> waiting_;
    console::CommandPtr command_;  // null between runs
    std::optional<base::Result<envelope::Json>> result_;
    base::PendingRequests<bool> pending_;
    // One is parsed in each turn, so that forwarding goes on.
    std::deque<std::pair<std::uint64_t, base::Result<base::Bytes>>> answers_;
    std::size_t answer_bytes_ = 0;  // of this run
    std::unique_ptr<InProcessClient> terminal_;
    io::Timer timer_;
};

}  // namespace jetway::daemon
