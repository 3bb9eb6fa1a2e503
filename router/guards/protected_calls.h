// ProtectedCalls: the unanswered requests of local clients to services with an access rule.
//
// Clients match answers by `inReplyTo` alone, and ids are easy to guess. So the router must know
// which answers have to come from the service itself.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "router/connections/connection.h"

namespace jetway::router {

class ProtectedCalls {
public:
    // It remembers at least so many of an owner's latest unanswered requests.
    static constexpr std::size_t generation_size = 32'768;

    struct Call {
        std::string named;   // the service in the destination
        std::string target;  // the one that a rule or a capability has chosen
        bool has_many_answers = false;
        bool is_traced = false;
        std::string machine{};  // where it went; empty for events and for a pool's jobs
    };

    // `id` is raw msgpack.
    void add(const Connection& client, base::ByteView id, Call call);
    const Call* find(const Connection& client, base::ByteView id) const;
    void erase(const Connection& client, base::ByteView id);

    // For the next router of this machine.
    struct Stored {
        std::size_t shard = 0;
        std::uint64_t key = 0;
        Call call;
    };
    std::vector<Stored> store() const;
    void restore(const std::vector<Stored>& calls);

private:
    using Calls = std::unordered_map<std::uint64_t, Call>;
    struct Generations {
        Calls young;
        Calls old;
    };
    static constexpr std::size_t shards = 16;  // by owner, so that one rarely displaces another

    static std::size_t shard_of(const Connection& client);

    std::array<Generations, shards> shards_;
};

}  // namespace jetway::router
