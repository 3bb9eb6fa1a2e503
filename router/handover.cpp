#include "router/handover.h"

#include <nlohmann/json.hpp>

template <>
struct nlohmann::adl_serializer<jetway::base::Instant> {
    static void to_json(json& to, jetway::base::Instant instant) {
        to = jetway::base::to_microseconds(instant.time_since_epoch());
    }
    static void from_json(const json& from, jetway::base::Instant& instant) {
        instant = jetway::base::Instant(std::chrono::microseconds(from.get<std::int64_t>()));
    }
};

namespace jetway::router {

// The names of these members are the keys of the format. The keys of protected calls are part of it,
// too: raise `format` when RequestKey::hash() or ProtectedCalls::shard_of() changes.
constexpr int format = 1;
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(ClientSession, session, owner, number, received, attached,
                                   services, protected_callers, has_called_protected, has_jobs)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(PoolJob, source, answer_to, id, service, machine, far_end,
                                   incarnation, is_protected, expires, began, version, client, pid,
                                   has_session, is_watched)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(LeftEnvelope, body, flags, is_protected, is_watched)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(ProtectedCalls::Call, named, target, has_many_answers, is_traced)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(ProtectedCalls::Stored, shard, key, call)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Handover, machine, incarnation, made_at, made_unix_ms, clients,
                                   jobs, envelopes, awaited_pools, protected_calls)

std::string write_handover(const Handover& handover) {
    nlohmann::json all = handover;
    all["format"] = format;
    std::string bytes;
    nlohmann::json::to_msgpack(all, bytes);
    return bytes;
}

std::optional<Handover> read_handover(const std::string& bytes) {
    try {
        const nlohmann::json all = nlohmann::json::from_msgpack(bytes);
        return all.at("format") == format ? std::optional(all.get<Handover>()) : std::nullopt;
    } catch (const nlohmann::json::exception&) {
        return std::nullopt;
    }
}

}  // namespace jetway::router
