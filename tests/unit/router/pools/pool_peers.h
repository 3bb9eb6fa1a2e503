// Workers and callers of the pool `farm`.
#pragma once

#include "tests/unit/router/asking.h"

namespace jetway::router::testing {

inline void with_pool(Options& options) {
    services::ConfiguredService farm;
    farm.name = "farm";
    farm.policy = *services::parse_policy("pool");
    options.services.push_back(farm);
}

inline Peer& pool_worker(Mesh& mesh, const std::string& at, std::uint32_t slots = 1,
                         const std::vector<std::string>& capabilities = {}) {
    envelope::Hello hello;
    hello.protocol = {envelope::protocol_version};
    hello.calls = true;
    hello.services = {
        {.name = "farm", .capabilities = capabilities, .version = {}, .concurrency = slots}};
    Peer& peer = mesh.connect(at);
    peer.say_hello(hello);
    mesh.wait(milliseconds(50));
    return peer;
}

inline void submit(Peer& caller, std::uint64_t id, std::uint32_t timeout_ms = 600'000,
                   std::string_view to = "farm") {
    const Bytes raw_id = number(id);
    envelope::EnvelopeFields job = fields(to);
    job.id = raw_id;
    job.timeout_ms = timeout_ms;
    caller.send(job);
}

inline void complete(Peer& worker, const Got& job) {
    envelope::EnvelopeFields answer = fields(job.view().answer_to());
    answer.in_reply_to = job.view().id;
    worker.send(answer);
}

inline void withdraw(Peer& caller, std::uint64_t id, std::string_view to = "farm") {
    Bytes body;
    envelope::Packer(body).map(2).text("destination").text(to).text("id").number(id);
    caller.say(Kind::cancel, body);
}

}  // namespace jetway::router::testing
