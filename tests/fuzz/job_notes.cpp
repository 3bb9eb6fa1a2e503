// The notes and tags with which routers follow jobs. The bytes are read in each format, or
// they steer a pool on three routers, which get any notes about their real jobs. Net checks that
// every envelope stays accounted for, and that time can pass.
#include "envelope/packer.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/net.h"
#include "tests/fuzz/targets.h"

namespace jetway::fuzz {

namespace {

using router::JobNote;

base::Bytes packed_notes(const std::vector<JobNote>& notes) {
    base::Bytes bytes;
    envelope::Packer(bytes).array(notes.size());
    for (const JobNote& note : notes) {
        router::append_note(bytes, note);
    }
    return bytes;
}

void read_job_formats(base::ByteView bytes) {
    const base::Bytes notes = packed_notes(router::read_notes(bytes));
    ensure(packed_notes(router::read_notes(notes)) == notes, "notes come back as they were");
    envelope::EnvelopeView view;
    if (envelope::read_envelope(bytes, view) != nullptr || !router::has_job_tag(bytes, view)) {
        return;
    }
    ensure(!router::read_ticket(bytes, view) || !router::read_outcome_tag(bytes, view),
           "a tag has one meaning");
    const base::Bytes plain = router::without_tag(bytes, view);
    envelope::EnvelopeView rest;
    ensure(envelope::read_envelope(plain, rest) == nullptr && same_bytes(rest.data, view.data),
           "an envelope without its tag has the same data");
}

class NotedPool {
public:
    explicit NotedPool(bool has_reruns) {
        net_.add("a", {"b"}, {});
        net_.add("b", {}, {"farm"});
        net_.add("c", {"b"}, {});
        net_.node(worker).options.services.front().policy =
            *services::parse_policy(has_reruns ? "pool reruns=1" : "pool");
        net_.kill(worker);
        net_.start(worker);
        for (const char* service : {"app", "farm", "collect"}) {
            net_.connect(net_.add_peer(net_.peers(), {service}));
        }
        for (int i = 0; i < 5; ++i) {
            pass(std::chrono::milliseconds(200));
        }
        submit(1);
        pass(std::chrono::milliseconds(50));
        ensure(!keeper(worker).attempts().all().empty(), "the first job has an attempt");
    }

    void step(Input& input) {
        const std::size_t action = input.below(10);
        const std::size_t node = input.below(net_.nodes());
        if (action == 0) {
            submit(input.byte());
        } else if (action == 1) {
            answer();
        } else if (action == 2) {
            net_.connect(node);
        } else if (action == 3) {
            net_.kill(node);
            net_.start(node);
        } else if (action == 4) {
            pass(std::chrono::seconds(input.below(24)));
        } else {
            tell(node, input);
        }
        pass(std::chrono::milliseconds(20));
    }

private:
    static constexpr std::size_t caller = 0;
    static constexpr std::size_t worker = 1;

    router::JobKeeper& keeper(std::size_t node) {
        return const_cast<router::JobKeeper&>(net_.node(node).router->farm().jobs());
    }
    void pass(base::Duration time) {
        net_.settle(100);
        net_.pass(time);
        net_.settle(100);
    }
    void send(std::size_t peer, const envelope::EnvelopeFields& fields) {
        base::Bytes body;
        envelope::append_envelope(body, fields);
        net_.say(peer, envelope::Kind::envelope, body);
    }
    void submit(std::uint8_t choice) {
        const base::Bytes id{static_cast<std::uint8_t>(choice / 2 % 4)};
        envelope::EnvelopeFields job;
        job.destination = "farm";
        job.reply_to = choice % 2 == 1 ? "collect" : "";
        job.id = id;
        send(caller, job);
    }
    void answer() {
        for (const Arrived& job : std::exchange(net_.peer(worker).arrived, {})) {
            envelope::EnvelopeFields fields;
            fields.destination = job.view.answer_to();
            fields.in_reply_to = job.view.id;
            send(worker, fields);
        }
    }

    // Sends a note about a real attempt, because the fuzzer can't guess a random job id.
    void tell(std::size_t node, Input& input) {
        for (const auto& [id, attempt] : keeper(worker).attempts().all()) {
            known_.try_emplace(id, attempt.ticket, attempt.request);
        }
        if (known_.empty()) {
            return;
        }
        auto [ticket, request] =
            std::next(known_.begin(), static_cast<std::ptrdiff_t>(input.below(known_.size())))
                ->second;
        const std::uint8_t form = input.byte();
        ticket.attempt += (form & 1U) != 0 ? 1 : 0;
        ticket.worker_incarnation += (form & 2U) != 0 ? 1 : 0;
        const base::Bytes data = packed_notes(
            {{static_cast<JobNote::Verb>(input.below(20)),
              (form & 4U) != 0 ? ticket.job : ticket.attempt, input.below(4),
              std::string(base::as_text(input.bytes(form / 64U))), std::pair(ticket, request)}});
        const std::string source = "router@" + net_.node(input.below(net_.nodes())).name;
        router::Transit notice;
        notice.view.source = source;
        notice.view.data = data;
        keeper(node).on_notes(notice, net_.now());
    }

    Net net_;
    std::map<router::JobId, std::pair<router::JobTicket, router::JobRequest>> known_;
};

}  // namespace

void job_notes(base::ByteView bytes) {
    Input input(bytes);
    const std::uint8_t mode = input.last() % 4;
    if (mode < 2) {
        return read_job_formats(input.bytes(bytes.size()));
    }
    NotedPool pool(mode == 3);
    for (int steps = 0; steps < 40 && !input.empty(); ++steps) {
        pool.step(input);
    }
}

}  // namespace jetway::fuzz
