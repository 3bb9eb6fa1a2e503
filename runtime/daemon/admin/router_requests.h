// RouterRequests: the one way in which the HTTP listener asks routers. It has the ids and the
// timeouts of all requests. Those that go through the mesh leave from one in-process terminal.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>

#include "base/pending_requests.h"
#include "faces/console/request.h"
#include "runtime/daemon/in_process.h"
#include "runtime/io/loop/timer.h"

namespace jetway::daemon {

class RouterRequests {
public:
    static constexpr base::Duration usual_timeout = std::chrono::seconds(5);
    static constexpr std::size_t queued_bytes_max = std::size_t{64} << 20U;

    struct Answer {
        std::uint64_t id = 0;
        // The detail of an error names the machine that has refused, as the command line shows it.
        base::Result<base::Bytes> data;
        envelope::ErrorFields error{};  // as it has come, if it has
        std::string source{};
        base::Instant arrived{};
    };
    using OnAnswer = std::function<void(const Answer&)>;

    // `carriers` is borrowed.
    explicit RouterRequests(Carriers& carriers);

    // Asks the router of `machine`. This machine's router answers with the rights of `who`, perhaps
    // before this returns. `owner` is for cancel().
    void ask(const void* owner, const router::ControlRequest& request, const std::string& machine,
             const router::Arrival& who, OnAnswer on_answer);
    // Sends a command's request, and returns its id. Each answer comes in a turn of its own, so that
    // forwarding goes on while many are parsed.
    std::uint64_t send(const void* owner, const console::Request& request, OnAnswer on_answer);

    void forget(std::uint64_t id) { pending_.take(id); }
    void cancel(const void* owner);
    // The address that answers come to.
    const std::string& address() { return terminal().address(); }

private:
    struct Pending {
        const void* owner = nullptr;
        OnAnswer on_answer;
        bool has_many_answers = false;
    };

    InProcessClient& terminal();
    std::uint64_t add(Pending pending, base::Duration timeout);
    void transmit(std::uint64_t id, const std::string& destination, const base::Bytes& data);
    void on_envelope(const envelope::EnvelopeView& view);
    void queue(Answer answer);
    void deliver(const Answer& answer);
    void on_timer();

    Carriers& carriers_;
    std::unique_ptr<InProcessClient> terminal_;
    base::PendingRequests<Pending> pending_;
    std::deque<Answer> answers_;
    std::size_t queued_bytes_ = 0;
    io::Timer timer_;
};

}  // namespace jetway::daemon
