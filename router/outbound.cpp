#include "router/outbound.h"

#include <algorithm>

#include "base/progress_watch.h"
#include "router/router.h"

namespace jetway::router {

namespace {

// The receiver's router has a parked answer, and errors of the router itself are no program's work.
bool is_undelivered(const KeptAnswer& answer) {
    return answer.from != 0 && !answer.is_parked;
}

void add_outbound_streams(Outbound& all, const StreamEnds& ends, base::Instant opened_until) {
    all.sent_bytes += ends.figures().sent_bytes;
    for (const streams::Streams::View& stream : ends.list()) {
        const StreamUse* use = ends.use_of(stream.id);
        // A connection that is tried at another instance begins anew.
        if (use == nullptr || use->purpose == StreamUse::Purpose::router ||
            (stream.since > opened_until &&
             !(stream.opened_here && stream.received == 0 && stream.has_ended))) {
            continue;
        }
        if (stream.is_delivered) {
            all.awaits_reply = all.awaits_reply || !use->is_server();
        } else if (stream.has_ended || stream.kept >= base::ProgressWatch::backlog_bytes_min) {
            ++all.connections;
            all.pending_bytes += stream.kept;
        }
    }
}

void add_outbound_links(Outbound& all, const Router& router) {
    const auto add = [&all](const Neighbour& link) {
        const std::size_t kept = link.kept_bytes();
        all.pending_bytes += kept;
        all.has_envelopes = all.has_envelopes || kept >= base::ProgressWatch::backlog_bytes_min;
    };
    router.neighbours().for_each(add);
    for (const LinkId id : router.neighbours().without_routes()) {
        add(*router.neighbours().find(id));
    }
    router.connections().for_each([&all](const Connection& one) {
        if (one.terminal.is_router() && !one.terminal.for_streams()) {
            all.sent_bytes += one.terminal.counters().bytes_out - one.terminal.output().size();
        }
    });
}

void add_outbound_jobs(Outbound& all, const Farm& farm) {
    const JobKeeper& keeper = farm.jobs();
    all.has_transfer =
        keeper.answers().is_sending_large() || !farm.pools().reserved_slots().empty();
    all.has_owned_jobs = farm.pools().waiting() > 0;
    for (const auto& [id, answer] : keeper.answers().all()) {
        all.has_envelopes = all.has_envelopes || is_undelivered(answer);
    }
    for (const auto& [id, job] : keeper.owned().jobs()) {
        if (!job.is_cancelled && job.request.is_hairpin()) {
            const auto attempt = keeper.owned().attempts().find(job.attempt);
            all.has_owned_jobs = true;
            all.has_transfer =
                all.has_transfer ||
                (attempt != keeper.owned().attempts().end() && attempt->second.is_in_transit &&
                 keeper.peers().is_sound(attempt->second.machine));
        }
    }
}

}  // namespace

Outbound Outbound::of(const Router& router, base::Instant opened_until) {
    Outbound all{.has_envelopes = router.forwarding().backpressure.held().waiting() > 0 ||
                                  router.forwarding().delivery.has_messages_under_way(),
                 .durable_messages = router.outbox().totals()[outbox::Shelf::waiting].count};
    add_outbound_streams(all, router.stream_ends(), opened_until);
    add_outbound_links(all, router);
    add_outbound_jobs(all, router.farm());
    return all;
}

Dropped Dropped::of(const Router& router) {
    return {.stream_bytes = router.stream_ends().dropped_bytes(),
            .messages = router.forwarding().counters.dropped_own};
}

void Dropped::add(const Handover& left, bool has_successor) {
    for (const LeftEnvelope& envelope : left.envelopes) {
        ++(envelope.job != 0 ? unsent_jobs : messages);
    }
    messages += left.delivery.unreceived();
    answers +=
        static_cast<std::uint64_t>(std::ranges::count_if(left.kept_jobs.answers, is_undelivered));
    const auto& [jobs, attempts] = left.kept_jobs.owned;
    for (const auto& [id, job] : jobs) {
        const auto attempt = attempts.find(job.attempt);
        unsent_jobs += !job.is_cancelled && job.request.is_hairpin() &&
                               (attempt == attempts.end() || attempt->second.is_in_transit)
                           ? 1U
                           : 0U;
    }
    for (const PoolJob& job : left.jobs) {
        running_jobs += job.client != 0 && !has_successor ? 1U : 0U;
    }
}

std::string Dropped::text() const {
    std::string all = stream_bytes > 0
                          ? "at least " + std::to_string(stream_bytes) + " bytes of connections"
                          : "";
    for (const auto& [count, noun] :
         {std::pair(messages, " message"), std::pair(answers, " answer"),
          std::pair(unsent_jobs, " unsent job"), std::pair(running_jobs, " running job")}) {
        if (count > 0) {
            all +=
                (all.empty() ? "" : ", ") + std::to_string(count) + noun + (count > 1 ? "s" : "");
        }
    }
    return all;
}

}  // namespace jetway::router
