#include "router/handover.h"

#include <nlohmann/json.hpp>

#include "base/written_by.h"

template <>
struct nlohmann::adl_serializer<jetway::base::Instant> {
    static void to_json(json& to, jetway::base::Instant instant) {
        to = jetway::base::to_microseconds(instant.time_since_epoch());
    }
    static void from_json(const json& from, jetway::base::Instant& instant) {
        instant = jetway::base::Instant(std::chrono::microseconds(from.get<std::int64_t>()));
    }
};

template <>
struct nlohmann::adl_serializer<jetway::base::Duration> {
    static void to_json(json& to, jetway::base::Duration time) {
        to = jetway::base::to_microseconds(time);
    }
    static void from_json(const json& from, jetway::base::Duration& time) {
        time = std::chrono::microseconds(from.get<std::int64_t>());
    }
};

template <>
struct nlohmann::adl_serializer<std::shared_ptr<jetway::base::Bytes>> {
    static void to_json(json& to, const std::shared_ptr<jetway::base::Bytes>& body) {
        to = body != nullptr ? json::binary(*body) : json();
    }
    static void from_json(const json& from, std::shared_ptr<jetway::base::Bytes>& body) {
        body = from.is_null() ? nullptr : std::make_shared<jetway::base::Bytes>(from.get_binary());
    }
};

template <>
struct nlohmann::adl_serializer<std::shared_ptr<const jetway::envelope::ErrorFields>> {
    using Error = jetway::envelope::ErrorFields;
    static void to_json(json& to, const std::shared_ptr<const Error>& error) {
        jetway::base::Bytes packed;
        if (error != nullptr) {
            append_error(packed, *error);
        }
        to = json::binary(packed);
    }
    static void from_json(const json& from, std::shared_ptr<const Error>& error) {
        const jetway::base::Bytes& packed = from.get_binary();
        error = packed.empty()
                    ? nullptr
                    : std::make_shared<const Error>(jetway::envelope::read_error(packed));
    }
};

namespace jetway::envelope {
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Fate, first, count, kind, error)
}  // namespace jetway::envelope

namespace jetway::router::topics {
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Handover, serial, counts, sessions)
}  // namespace jetway::router::topics

namespace jetway::router {

// The names of these members are the keys of the format. The keys of protected calls are part of it,
// too: raise `format` when RequestKey::hash() or ProtectedCalls::shard_of() changes.
constexpr int format = 1;
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(ProtectedCalls::Call, named, target, has_many_answers, is_traced)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(ProtectedCalls::Stored, shard, key, call)

// A missing key gets its default, so more can be added.
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(ReportTo, party, number, kind)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(DeliveryMark, order, report_to, reruns)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(ClientSession, session, owner, number, received,
                                                attached, services, protected_callers,
                                                has_called_protected, has_jobs, earlier)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(PoolJob, source, answer_to, id, service, machine,
                                                far_end, incarnation, is_protected, expires, began,
                                                version, client, pid, has_session, is_watched,
                                                attempt, job_id, renewed_after)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(LeftEnvelope, body, flags, is_protected, is_watched,
                                                job, delivery)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(JobTicket, job, attempt, number, owner_incarnation,
                                                worker_incarnation, loss_timeout_ms, has_reruns,
                                                has_known_receiver, has_several_receivers, receiver,
                                                grant)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(OutcomeTag, job, answer, owner)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(JobRequest, service, source, answer_to, id,
                                                is_protected, is_streamed)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(OwnedJob, request, attempt, reruns, lost_workers,
                                                receiver, loss_timeout, is_cancelled, has_timed_out,
                                                body, flags, hops, arrived, sent_at, wait_left,
                                                runs_apart, run_timeout, report_to)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(SentAttempt, ticket, request, machine, worker,
                                                running_since)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(OwnedJobs::Stored, jobs, attempts)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(JobAttempt, ticket, request, state, text, has_alias,
                                                is_disowned)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(KeptAnswer, tag, service, is_protected,
                                                loss_timeout, release, release_timeout, machine,
                                                may_have_arrived, has_known_receiver, body, flags,
                                                hops, is_released)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(JobAttempts::Unmatched, request, service, id, since)

void to_json(nlohmann::json& to, const JobAttempts::Stored& stored) {
    to = {{"attempts", stored.attempts},
          {"seen", stored.seen},
          {"orphans", stored.unclaimed},
          {"strays", stored.late_answers}};
}

void from_json(const nlohmann::json& from, JobAttempts::Stored& stored) {
    stored = {from.value("attempts", stored.attempts), from.value("seen", stored.seen),
              from.value("orphans", stored.unclaimed), from.value("strays", stored.late_answers)};
}

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(JobPeer, machine, is_protected)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(OutcomeFates::Awaited, report_to, receiver, service,
                                                is_hairpin)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(OutcomeFates::Stored, followed, failures, awaited)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(KeptJobs, incarnations, owned, attempts, answers,
                                                concluded, fates)

// A backlog can have a million messages, so each is an array.
void to_json(nlohmann::json& to, const StoredLane::Message& one) {
    const auto& [order, report_to, flags, hops, reruns, releases, since] = one.kept;
    to =
        nlohmann::json::array({one.number, order, report_to.party, report_to.number, report_to.kind,
                               flags, hops, one.body, one.is_protected, reruns, since});
}

void from_json(const nlohmann::json& from, StoredLane::Message& one) {
    one = {
        {from.at(1), {from.at(2), from.at(3), from.at(4)}, from.at(5), from.at(6)}, from.at(0), {}};
    from.at(7).get_to(one.body);
    one.is_protected = from.size() > 8 && from.at(8).get<bool>();
    if (from.size() > 10) {
        from.at(9).get_to(one.kept.reruns);
        from.at(10).get_to(one.kept.since);
    }
}

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(StoredLane::Flow, id, machine, incarnation,
                                                is_protected, is_closed, next, received, round,
                                                messages, is_cut)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(StoredLane, source, destination, flows, parked,
                                                calls)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Share::Run, count, order, wants_answer)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Share, client, part, open, begun)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Inflow, id, source, destination, is_protected,
                                                is_local, next, closed, is_awaited, is_restored,
                                                is_unknown, is_shared, services, shares, history,
                                                is_contested)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(SplitCalls::Call, report_to, open)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(SplitCalls, calls, last)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(StoredDelivery, lanes, inflows, reports, order,
                                                forgotten, split)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Handover, machine, incarnation, made_at,
                                                made_unix_ms, clients, jobs, envelopes,
                                                awaited_pools, protected_calls, kept_jobs,
                                                awaited_answers, delivery, forgotten, topics)

std::string write_handover(const Handover& handover) {
    nlohmann::json all = handover;
    all["format"] = format;
    all[base::written_by_key] = JETWAY_VERSION;
    for (std::size_t i = 0; i < handover.jobs.size(); ++i) {
        all["jobs"][i]["is_orphan"] = handover.jobs[i].is_unclaimed;
    }
    std::string bytes;
    nlohmann::json::to_msgpack(all, bytes);
    return bytes;
}

std::optional<Handover> read_handover(const std::string& bytes) {
    try {
        const nlohmann::json all = nlohmann::json::from_msgpack(bytes);
        if (all.at("format") != format) {
            return std::nullopt;
        }
        auto handover = all.get<Handover>();
        for (std::size_t i = 0; i < handover.jobs.size(); ++i) {
            handover.jobs[i].is_unclaimed = all.at("jobs").at(i).value("is_orphan", false);
        }
        return handover;
    } catch (const nlohmann::json::exception&) {
        return std::nullopt;
    }
}

}  // namespace jetway::router
