#include "router/guards/protected_calls.h"

#include "envelope/request_key.h"

namespace jetway::router {

namespace {

// All ways to write an id that some client could take for the same one have the same key.
std::uint64_t call_key(const Connection& client, base::ByteView id) {
    return envelope::RequestKey(client.address, id).without_type().hash();
}

}  // namespace

std::size_t ProtectedCalls::shard_of(const Connection& client) {
    return std::hash<std::string>{}(client.owner) % shards;
}

void ProtectedCalls::add(const Connection& client, base::ByteView id, Call call) {
    Generations& calls = shards_[shard_of(client)];
    if (calls.young.size() >= generation_size) {
        calls.old = std::exchange(calls.young, {});
    }
    calls.young.insert_or_assign(call_key(client, id), std::move(call));
}

const ProtectedCalls::Call* ProtectedCalls::find(const Connection& client,
                                                 base::ByteView id) const {
    const Generations& calls = shards_[shard_of(client)];
    const std::uint64_t key = call_key(client, id);
    for (const Calls* generation : {&calls.young, &calls.old}) {
        if (const auto found = generation->find(key); found != generation->end()) {
            return &found->second;
        }
    }
    return nullptr;
}

void ProtectedCalls::erase(const Connection& client, base::ByteView id) {
    Generations& calls = shards_[shard_of(client)];
    const std::uint64_t key = call_key(client, id);
    calls.young.erase(key);
    calls.old.erase(key);
}

std::vector<ProtectedCalls::Stored> ProtectedCalls::store() const {
    std::vector<Stored> all;
    for (std::size_t shard = 0; shard < shards; ++shard) {
        for (const Calls* generation : {&shards_[shard].old, &shards_[shard].young}) {
            for (const auto& [key, call] : *generation) {
                all.push_back({shard, key, call});
            }
        }
    }
    return all;
}

void ProtectedCalls::restore(const std::vector<Stored>& calls) {
    for (const Stored& one : calls) {
        shards_[one.shard % shards].old.insert_or_assign(one.key, one.call);
    }
}

}  // namespace jetway::router
