// Program: a client of a simulated router. It runs the core of the C++ client library, so it
// reconnects, drains and reports its work as real programs do.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "sim/world.h"

namespace jetway::sim {

class Program final : public Actor {
public:
    // What a handler gets. Its `data` is `number`, and so is its answer.
    struct Job {
        std::uint64_t number = 0;
        bool is_duplicate = false;
        bool is_answer = false;  // to a hairpin
        std::string error{};
    };
    struct Events {
        // Returns how long the job takes.
        std::function<base::Duration(const Job&)> on_job{};
        std::function<void(const std::string& why)> on_trouble{};  // a refusal, or a lost answer
    };

    // It connects at once. `world` must outlive it, and it must outlive the world's run.
    Program(World& world, HostId host, std::uint32_t seed, Events events);
    ~Program() override;

    void serve(const std::string& service, int concurrency);
    // `on_done` gets the error, or an empty text.
    void request(const std::string& destination, std::uint64_t number, base::Duration timeout,
                 std::function<void(const std::string& error)> on_done);
    void send(const std::string& destination, std::uint64_t number, const std::string& reply_to);
    void terminate();  // as SIGTERM does

    HostId host() const { return host_; }
    bool has_ended() const;
    // Its jobs that have begun, and those that wait for a handler.
    std::size_t jobs() const;

    void on_bytes(World& world, base::ByteView bytes) override;
    void on_closed(World& world) override;

private:
    struct Core;

    void turn();
    void begin_jobs();
    void flush();
    void disconnect(const std::string& code, const std::string& why);

    World& world_;
    HostId host_;
    Events events_;
    std::unique_ptr<Core> core_;
    base::Instant wakes_at_ = base::never;
};

}  // namespace jetway::sim
