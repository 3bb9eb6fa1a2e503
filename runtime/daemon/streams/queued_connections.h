// QueuedConnections: the connections that wait for a slot of a server (docs/jobs.md).
//
// Each one is a streamed call in the service's pool. No byte leaves this router before a worker has
// reached its server, so until then the call can be made again.
#pragma once

#include <map>

#include "router/table/queueing.h"
#include "runtime/daemon/in_process.h"

namespace jetway::daemon {

class QueuedConnections {
public:
    struct Program {
        std::unique_ptr<io::Stream> socket{};
        std::string destination{};
        router::StreamCaller caller{};
        base::Bytes first_bytes{};
        bool has_ended = false;
        bool is_forwarded = false;
    };

    // `on_unqueued` gets a program that needs no slot: it has a query, or its servers have no slots.
    QueuedConnections(Carriers& carriers, std::function<void(Program)> on_unqueued);
    ~QueuedConnections();
    QueuedConnections(const QueuedConnections&) = delete;
    QueuedConnections& operator=(const QueuedConnections&) = delete;

    bool takes(std::string_view destination) const;
    void add(Program program, const base::Result<std::string>& ticket);
    // Returns the program for the worker at `machine`. It has no socket if none waits.
    Program take(const std::string& ticket, std::string_view machine);
    void refuse(const std::string& ticket, const base::Error& why);

private:
    struct Waiting;

    const router::ServiceEntry* service_of(std::string_view destination) const;
    const services::Policy* pool_of(std::string_view destination) const;
    void on_answer(const envelope::EnvelopeView& answer);
    void ask(std::uint64_t number, Waiting& one);
    bool holds_query(Waiting& one);
    void review(std::uint64_t number);
    Waiting* find(const std::string& ticket) const;

    Carriers& carriers_;
    std::function<void(Program)> on_unqueued_;
    std::map<std::uint64_t, std::unique_ptr<Waiting>> waiting_;
    std::map<std::string, Waiting*> by_ticket_;
    std::vector<std::unique_ptr<Waiting>> ended_;  // until the next turn
    std::uint64_t last_number_ = 0;
    std::unique_ptr<InProcessClient> client_;
    io::Timer sweep_timer_;
};

}  // namespace jetway::daemon
