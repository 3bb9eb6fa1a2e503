#include "router/delivery/inflows.h"

#include <algorithm>

#include "router/connections/permissions.h"

namespace jetway::router {

using envelope::Fate;

namespace {

constexpr base::Duration receipt_delay = std::chrono::milliseconds(20);
// Longer than a first router waits for any receipt, and than a copy can wait on a suspect link.
constexpr base::Duration inflow_lifetime = std::chrono::minutes(2);
constexpr base::Duration crowded_inflow_lifetime = std::chrono::seconds(2);
constexpr base::Duration inflow_sweep_interval = std::chrono::seconds(30);
constexpr std::size_t inflows_max = 131'072;
constexpr std::size_t flow_history_max = 65'536;
constexpr std::size_t flow_parts_max = 256;
constexpr std::size_t receipt_bytes_max = std::size_t{16} << 10U;
// A Unix socket ends with its program, and a library that lives connects again at once.
constexpr base::Duration local_doubt_time = std::chrono::milliseconds(500);
constexpr base::Duration doubt_time = std::chrono::seconds(7);
// After a kill, programs are back within a second, and over a network within five.
constexpr base::Duration restore_time_min = std::chrono::milliseconds(1'500);
constexpr base::Duration restore_time_max = std::chrono::seconds(6);
constexpr base::Duration restore_review_interval = std::chrono::milliseconds(250);

Share* share_of(Inflow& flow, std::uint64_t client, std::uint32_t part) {
    const auto found = std::ranges::find_if(
        flow.shares, [&](const Share& one) { return one.client == client && one.part == part; });
    return found != flow.shares.end() ? &*found : nullptr;
}

bool has_open_messages(const Inflow& flow) {
    return std::ranges::any_of(flow.shares, [](const Share& one) { return !one.open.empty(); });
}

std::string_view machine_of_source(std::string_view source) {
    return envelope::split_address(source).machine;
}

}  // namespace

// --- Flows come and go

Inflow* Inflows::find(envelope::FlowId id) {
    if (latest_ == nullptr || latest_->id != id) {
        const auto found = flows_.find(id);
        latest_ = found != flows_.end() ? &found->second : nullptr;
    }
    return latest_;
}

bool Inflows::is_for_this_router(envelope::FlowId id) const {
    const auto incarnation = static_cast<std::uint16_t>(id);
    return incarnation == static_cast<std::uint16_t>(options_.incarnation) ||
           incarnation == predecessor_;
}

Inflow* Inflows::add(envelope::FlowId id, base::Instant now) {
    if (flows_.size() >= inflows_max / 4 && now - std::chrono::seconds(1) >= swept_at_) {
        forget_unused(crowded_inflow_lifetime, now);
    }
    if (flows_.size() >= inflows_max) {
        return nullptr;
    }
    review_at_ = std::min(review_at_, now + inflow_sweep_interval);
    return &(flows_[id] = {.id = id, .used_at = now});
}

// A machine gets half of the room that the others have left.
bool Inflows::count_source(std::string_view source) {
    const std::string_view machine = machine_of_source(source);
    const auto found = counts_.find(machine);
    if (found != counts_.end() && found->second + flows_.size() >= inflows_max) {
        return false;
    }
    ++counts_[std::string(machine)];
    return true;
}

Inflow* Inflows::flow_of(const envelope::FlowTag& tag, std::string_view source,
                         std::string_view destination, bool is_protected, base::Instant now) {
    Inflow* flow = find(tag.flow);
    const bool is_new = flow == nullptr;
    if (!envelope::valid_address(source)) {
        return nullptr;
    }
    flow = is_new ? add(tag.flow, now) : flow;
    if (flow == nullptr) {
        return nullptr;
    }
    if (flow->source.empty()) {
        if (!count_source(source)) {
            if (is_new) {
                forget(tag.flow);
            }
            return nullptr;
        }
        flow->source = source;
        flow->destination = destination.substr(0, envelope::max_address);
        flow->is_protected = is_protected;
    }
    if (is_new && !is_for_this_router(tag.flow)) {
        flow->next = 0;
        unrestored_.insert(tag.flow);
        review_at_ = now;
    }
    if (flow->source != source || flow->is_local || (flow->is_protected && !is_protected)) {
        return nullptr;
    }
    flow->used_at = now;
    return flow;
}

Inflow* Inflows::expecting(const envelope::FlowTag& tag, std::string_view source,
                           bool is_protected) {
    Inflow* flow = find(tag.flow);
    return flow != nullptr && flow->next == tag.number && tag.number != 0 &&
                   flow->closed == nullptr && !flow->is_local &&
                   flow->is_protected == is_protected && !source.empty() &&
                   base::is_same_text(flow->source, source)
               ? flow
               : nullptr;
}

// Outflows limits their number, and says when to forget them.
Inflow& Inflows::local_flow(envelope::FlowId id, std::string_view source, base::Instant now) {
    if (Inflow* flow = find(id)) {
        return *flow;
    }
    return flows_[id] = {.id = id, .source = std::string(source), .is_local = true, .used_at = now};
}

void Inflows::forget_unused(base::Duration unused_for, base::Instant now) {
    swept_at_ = now;
    latest_ = nullptr;
    std::erase_if(flows_, [&](const auto& one) {
        const Inflow& flow = one.second;
        if (now - flow.used_at < unused_for || flow.owes_receipt || flow.next == 0 ||
            flow.is_local || (unused_for < inflow_lifetime && has_open_messages(flow))) {
            return false;
        }
        for (const Share& share : flow.shares) {
            receivers_[share.client].flows.erase(flow.id);
        }
        if (const auto count = counts_.find(machine_of_source(flow.source));
            count != counts_.end() && --count->second == 0) {
            counts_.erase(count);
        }
        return true;
    });
}

void Inflows::forget(envelope::FlowId id) {
    if (const Inflow* flow = find(id)) {
        for (const Share& share : flow->shares) {
            receivers_[share.client].flows.erase(id);
        }
        latest_ = nullptr;
        flows_.erase(id);
    }
}

// --- Messages

bool Inflows::admit(Inflow& flow, const envelope::FlowTag& tag, base::Instant now) {
    flow.used_at = now;
    owe_receipt(flow, now + receipt_delay);
    if (flow.closed == nullptr && tag.number > flow.next && flow.last_round != tag.round) {
        note_gap(flow, tag.round, now);
    }
    const bool is_next = flow.closed == nullptr && tag.number == flow.next && flow.next != 0 &&
                         flow.next < UINT32_MAX - 1;
#ifdef JETWAY_WITHOUT_NUMBERS  // a test build with this bug: the simulator must find it
    if (flow.closed == nullptr && tag.number + 1 == flow.next) {
        return flow.is_deciding = true;
    }
#endif
    flow.next += is_next ? 1 : 0;
    flow.is_deciding = is_next;
    return is_next;
}

void Inflows::note_gap(Inflow& flow, std::uint8_t round, base::Instant now) {
    flow.gap = flow.last_round = round;
    owe_receipt(flow, now);
}

// A probe with the number 0 may have overtaken messages, so it shows no gap.
void Inflows::on_probe(Inflow& flow, const envelope::FlowTag& tag, const envelope::Probe& probe,
                       base::Instant now) {
    while (!flow.history.empty() && flow.history.begin()->second.end() <= probe.settled + 1U) {
        flow.history.erase(flow.history.begin());
    }
    if (flow.closed == nullptr && tag.number > flow.next) {
        note_gap(flow, tag.round, now);
    } else if (const std::uint64_t end = std::uint64_t{tag.number} + probe.skipped;
               flow.closed == nullptr && tag.number != 0 && end > flow.next && end < UINT32_MAX) {
        flow.next = static_cast<envelope::FlowNumber>(end);
    }
    flow.owes_history = flow.owes_history || probe.wants_history;
    owe_receipt(flow, now);
}

// A program must not restore a flow of which another one has got a later message.
void Inflows::mark_shared(Inflow& flow, base::Instant now) {
    flow.is_shared = true;
    for (const Share& share : flow.shares) {
        if (const Connection* known = connections_.find_client(share.client)) {
            Connection& client = *connections_.find(known->terminal.id());
            base::Bytes start;
            envelope::append_flow_start(start, {flow.id, share.part}, flow.next, true);
            client.terminal.send_in_order({.kind = envelope::Kind::flow, .pin = {}}, start, nullptr,
                                          now);
            client.forwarding.flows.latest_number = 0;
            connections_.list_for_write(client);
        }
    }
}

std::uint8_t Inflows::on_delivering(Inflow& flow, Connection& client, const std::string& service,
                                    bool wants_answer, base::Instant now) {
    const envelope::FlowNumber number = flow.next - 1;
    flow.is_deciding = false;
    if (flow.is_restored && flow.services.front().empty()) {
        flow.services.front() = service;
    }
    const auto part = static_cast<std::uint32_t>(std::ranges::find(flow.services, service) -
                                                 flow.services.begin());
    Share* share = share_of(flow, client.client_number, part);
    if (share == nullptr && !flow.is_shared && !flow.shares.empty()) {
        mark_shared(flow, now);
    }
    ClientFlows& state = client.forwarding.flows;
    if (!state.is_on || part >= flow_parts_max) {
        record(flow, {.first = number}, now);
        return 0;
    }
    if (share == nullptr) {
        if (part == flow.services.size()) {
            flow.services.push_back(service);
        }
        share = &flow.shares.emplace_back(Share{.client = client.client_number, .part = part});
        receivers_[client.client_number].flows.insert(flow.id);
    }
    const bool follows = state.latest_number != 0 && state.latest_flow == flow.id &&
                         state.latest_part == part && state.latest_number + 1 == number;
    state.latest_number = number;
    if (follows && !share->open.empty()) {
        auto& [first, run] = *share->open.rbegin();
        if (first + run.count == number && run.wants_answer == wants_answer) {
            ++run.count;
            latest_run_ = &run;
            return envelope::flag::settles;
        }
    }
    if (!follows) {
        base::Bytes start;
        envelope::append_flow_start(start, {flow.id, part}, number, flow.is_shared);
        client.terminal.send_in_order({.kind = envelope::Kind::flow, .pin = {}}, start, nullptr,
                                      now);
        state.latest_flow = flow.id;
        state.latest_part = part;
    }
    latest_run_ =
        &share->open.emplace_hint(share->open.end(), number, Share::Run{1, ++runs_, wants_answer})
             ->second;
    return envelope::flag::settles;
}

void Inflows::record(Inflow& flow, const Fate& fate, base::Instant now) {
    if (flow.news.empty() || !flow.news.back().extend(fate)) {
        flow.news.push_back(fate);
    }
    owe_receipt(flow, fate.is_urgent() ? now : now + receipt_delay);
    if (fate.kind >= Fate::Kind::released) {
        close(flow, now);
    }
}

std::uint64_t Inflows::record_all(Inflow& flow, const std::vector<Share::Range>& ranges, Fate fate,
                                  base::Instant now) {
    std::uint64_t count = 0;
    for (const Share::Range& range : ranges) {
        fate.first = range.first;
        fate.count = range.count;
        count += range.count;
        record(flow, fate, now);
    }
    return count;
}

void Inflows::settle(envelope::FlowId id, const Fate& fate, base::Instant now) {
    if (Inflow* flow = find(id)) {
        flow->is_deciding = flow->is_deciding && fate.end() != flow->next;
        record(*flow, fate, now);
    }
}

void Inflows::close(Inflow& flow, base::Instant now) {
    if (flow.closed == nullptr) {
        flow.closed =
            envelope::shared_error({"no-instance", "its instance has ended", options_.machine, {}});
    }
    // The first router must not hear that a doubt is over without hearing of the releases.
    flow.owes_history = true;
    owe_receipt(flow, now);
}

void Inflows::refuse_rest(envelope::FlowId id, const envelope::ErrorFields& why, bool is_awaited,
                          base::Instant now) {
    if (Inflow* flow = find(id)) {
        --flow->next;
        flow->is_deciding = false;
        flow->closed = envelope::shared_error(why);
        flow->is_awaited = is_awaited;
        close(*flow, now);
    }
}

bool Inflows::take_answered(const Connection& client, const envelope::AnswerLink& link) {
    Inflow* flow = find(link.part.flow);
    const auto gives = [&](Share& share) {
        return share.client == client.client_number &&
               !share.take(link.number, link.number + 1U).empty();
    };
    return flow != nullptr && std::ranges::any_of(flow->shares, gives);
}

// --- Programs

// The error has the client's text, so it goes only where the client itself may send.
void Inflows::apply(Inflow& flow, Share& share, const Connection& client,
                    const envelope::Progress::Flow& report, base::Instant now) {
    for (Fate fate : report.fates) {
        if (fate.has_error()) {
            envelope::ErrorFields error = *fate.error;
            if (client.rules != nullptr &&
                !may_send(*client.rules, flow.source, options_.machine)) {
                error.code = "failed";
                error.message = "the service may not tell this sender why";
            }
            error.at = options_.machine;
            fate.kind = std::min(fate.kind, Fate::Kind::failed);
            fate.error = envelope::shared_error(std::move(error));
        }
        record_all(flow, share.take(fate.first, fate.end()), fate, now);
    }
    record_all(flow, share.take_finished(report), {}, now);
    flow.used_at = now;
}

// Only a program that has got the whole flow knows where it goes on. The answers of its finished
// hairpins may have ended with the router.
void Inflows::restore_from(const Connection& client, const envelope::Progress::Flow& report,
                           base::Instant now) {
    const envelope::FlowId id = report.part.flow;
    Inflow* flow = find(id);
    if (report.is_shared || report.part.part != 0 || report.received == 0 ||
        (report.has_hairpins && report.has_messages) || is_for_this_router(id) ||
        (flow != nullptr && flow->next != 0)) {
        return;
    }
    // Nothing shows that the flow is real, so it leaves room for those that routers open.
    flow = flow == nullptr && flows_.size() < inflows_max / 2 ? add(id, now) : flow;
    if (flow == nullptr) {
        return;
    }
    unrestored_.erase(id);
    flow->next = report.received + 1;
    flow->is_restored = flow->owes_history = true;
    flow->services.emplace_back();  // its next message shows the name
    Share& share = flow->shares.emplace_back(Share{.client = client.client_number});
    share.open[1] = {report.received, ++runs_, false};
    receivers_[client.client_number].flows.insert(id);
    if (report.has_hairpins) {
        envelope::Progress::Flow unfinished = report;
        unfinished.begun = 0;
        apply(*flow, share, client, unfinished, now);
        record_all(
            *flow, share.take_finished(report),
            {.kind = Fate::Kind::failed,
             .error = envelope::shared_error({"link-lost",
                                              "it has run, but the router that had its answer "
                                              "was killed",
                                              options_.machine,
                                              {}})},
            now);
        for (auto& [first, run] : share.open) {
            run.wants_answer = true;
        }
    }
    owe_receipt(*flow, now);
}

// What the program hasn't received was lost with its connection.
void Inflows::resume(Receiver& receiver, std::uint64_t client, const envelope::Progress& progress,
                     base::Instant now) {
    receiver.away_until = base::never;
    receiver.has_left_unwatched = false;
    std::map<std::pair<envelope::FlowId, std::uint32_t>, envelope::FlowNumber> received;
    for (const envelope::Progress::Flow& report : progress.flows) {
        received[{report.part.flow, report.part.part}] = report.received;
    }
    for (const envelope::FlowId id : receiver.flows) {
        Inflow& flow = flows_.at(id);
        for (Share& share : flow.shares) {
            if (share.client == client) {
                record_all(flow, share.take(received[{id, share.part}] + 1U, UINT64_MAX),
                           {.kind = Fate::Kind::released}, now);
            }
        }
        if (flow.closed != nullptr) {
            close(flow, now);
        }
    }
}

void Inflows::on_progress(const Connection& client, const envelope::Progress& progress,
                          base::Instant now) {
    Receiver& receiver = receivers_[client.client_number];
    receiver.ahead = progress.ahead.value_or(receiver.ahead);
    if (progress.is_whole && receiver.away_until != base::never) {
        resume(receiver, client.client_number, progress, now);
    }
    for (const envelope::Progress::Flow& report : progress.flows) {
        if (progress.is_whole) {
            restore_from(client, report, now);
        }
        Inflow* flow = find(report.part.flow);
        if (Share* share = flow != nullptr ? share_of(*flow, client.client_number, report.part.part)
                                           : nullptr) {
            apply(*flow, *share, client, report, now);
        }
    }
}

std::uint64_t Inflows::open_at(std::uint64_t client, std::string_view service) const {
    const auto receiver = receivers_.find(client);
    std::uint64_t count = 0;
    if (receiver == receivers_.end()) {
        return 0;
    }
    for (const envelope::FlowId id : receiver->second.flows) {
        const Inflow& flow = flows_.at(id);
        for (const Share& share : flow.shares) {
            if (share.client == client && flow.services[share.part] == service) {
                for (const auto& [first, run] : share.open) {
                    count += run.count;
                }
            }
        }
    }
    return count;
}

std::vector<Inflows::Loss> Inflows::on_ended(const Connection& client, bool has_said_goodbye,
                                             base::Instant now) {
    const auto found = receivers_.find(client.client_number);
    if (found == receivers_.end()) {
        return {};
    }
    Receiver& receiver = found->second;
    bool has_open = false;
    for (const envelope::FlowId id : receiver.flows) {
        Inflow& flow = flows_.at(id);
        if (std::ranges::any_of(flow.shares, [&](const Share& share) {
                return share.client == client.client_number && !share.open.empty();
            })) {
            has_open = true;
            close(flow, now);
        }
    }
    if (receiver.away_until != base::never) {  // it has not got as far as its first PROGRESS
        return {};
    }
    const bool is_local = client.arrival.user || client.arrival.in_process;
    receiver.is_exact = has_said_goodbye || (is_local && client.terminal.closing_code().empty());
    if (has_said_goodbye || !has_open) {
        receiver.ahead = 0;
        return give_up(client.client_number, now);
    }
    receiver.away_until = now + (receiver.is_exact ? local_doubt_time : doubt_time);
    review_at_ = std::min(review_at_, receiver.away_until);
    return {};
}

// Each handler begins its messages in the order of their delivery, whatever their flow.
std::vector<Inflows::Loss> Inflows::give_up(std::uint64_t client, base::Instant now) {
    const Receiver receiver = std::move(receivers_.extract(client).mapped());
    const Fate lost{
        .kind = Fate::Kind::failed,
        .error = envelope::shared_error(
            {"link-lost", "its service has ended, and may have begun it", options_.machine, {}})};
    const Fate released{.kind = receiver.is_exact ? Fate::Kind::released : Fate::Kind::doubted};
    struct Waiting {
        Inflow* flow;
        Share::Range range;
        std::uint64_t order;
    };
    std::map<std::string, std::vector<Waiting>> waiting;  // by service
    std::map<std::string, Loss> losses;
    for (const envelope::FlowId id : receiver.flows) {
        Inflow& flow = flows_.at(id);
        for (Share& share : flow.shares) {
            if (share.client != client) {
                continue;
            }
            const std::string& service = flow.services[share.part];
            losses[service].failed += record_all(flow, share.take(1, share.begun + 1U), lost, now);
            for (const auto& [first, run] : share.open) {
                waiting[service].push_back({&flow, {first, run.count}, run.order});
            }
        }
        std::erase_if(flow.shares, [client](const Share& one) { return one.client == client; });
        if (flow.closed != nullptr || !flow.is_shared) {  // or else the program could restore it
            close(flow, now);
        }
    }
    std::vector<Loss> all;
    for (auto& [service, loss] : losses) {
        std::ranges::stable_sort(waiting[service], {}, &Waiting::order);
        std::uint64_t ahead = receiver.has_left_unwatched ? UINT64_MAX : receiver.ahead;
#ifdef JETWAY_WITHOUT_AHEAD  // a test build with this bug: the simulator must find it
        ahead = 0;
#endif
        for (const auto& [flow, range, order] : waiting[service]) {
            const std::uint64_t begun = std::min(ahead, range.count);
            ahead -= begun;
            if (begun > 0) {
                loss.failed += record_all(*flow, {{range.first, begun}}, lost, now);
            }
            if (begun < range.count) {
                loss.released +=
                    record_all(*flow, {{range.first + begun, range.count - begun}}, released, now);
            }
        }
        all.push_back({service, loss.failed, loss.released});
    }
    return all;
}

std::vector<Inflows::Loss> Inflows::review(base::Instant now) {
    if (now - inflow_sweep_interval >= swept_at_) {
        forget_unused(inflow_lifetime, now);
    }
    review_at_ = flows_.empty() ? base::never : swept_at_ + inflow_sweep_interval;
    std::vector<Loss> losses;
    for (auto next = receivers_.begin(); next != receivers_.end();) {
        const auto& [client, receiver] = *next++;
        if (receiver.away_until <= now) {
            std::ranges::move(give_up(client, now), std::back_inserter(losses));
        } else {
            review_at_ = std::min(review_at_, receiver.away_until);
        }
    }
    std::erase_if(unrestored_, [&](envelope::FlowId id) {
        Inflow& flow = flows_.at(id);
        const ServiceEntry* service =
            table_.service(envelope::split_address(flow.destination).service);
        const bool has_instance = service != nullptr && !service->here.empty();
        if (now < started_at_ + (has_instance ? restore_time_min : restore_time_max)) {
            review_at_ = std::min(review_at_, now + restore_review_interval);
            return false;
        }
        flow.next = 1;
        flow.is_unknown = true;
        close(flow, now);
        return true;
    });
    return losses;
}

// --- Receipts

bool Inflows::is_in_doubt(const Inflow& flow) const {
    return flow.closed != nullptr && std::ranges::any_of(flow.shares, [this](const Share& share) {
               return !share.open.empty() && receivers_.at(share.client).away_until != base::never;
           });
}

void Inflows::owe_receipt(Inflow& flow, base::Instant at) {
    if (!std::exchange(flow.owes_receipt, true)) {
        owing_.push_back(flow.id);
    }
    send_at_ = std::min(send_at_, at);
}

void Inflows::send_receipt(Inflow& flow, base::Instant now) {
    std::vector<Fate> fates = std::exchange(flow.news, {});
    for (const Fate& fate : flow.is_local ? std::span<const Fate>() : fates) {
        auto after = flow.history.upper_bound(fate.first);
        const auto one = after != flow.history.begin() && std::prev(after)->second.extend(fate)
                             ? std::prev(after)
                             : flow.history.emplace_hint(after, fate.first, fate);
        if (after != flow.history.end() && one->second.extend(after->second)) {
            flow.history.erase(after);
        }
        if (flow.history.size() > flow_history_max) {
            flow.history.erase(flow.history.begin());
        }
    }
    if (flow.next == 0 || flow.source.empty()) {
        return;
    }
    if (std::exchange(flow.owes_history, false) && !flow.is_local) {
        fates.clear();
        for (const auto& [first, fate] : flow.history) {
            fates.push_back(fate);
        }
    }
    const std::size_t bytes_max =
        std::min<std::size_t>(receipt_bytes_max, options_.terminal.max_frame / 8);
    const std::optional<std::uint8_t> gap = std::exchange(flow.gap, std::nullopt);
    const bool has_doubt = is_in_doubt(flow);
    auto next = fates.begin();
    do {
        envelope::Receipt receipt{.flow = flow.id,
                                  .received = flow.next - 1,
                                  .gap = gap,
                                  .closed = flow.closed,
                                  .is_awaited = flow.is_awaited,
                                  .is_restored = flow.is_restored,
                                  .is_unknown = flow.is_unknown};
        for (std::size_t bytes = 0; next != fates.end() && bytes < bytes_max; ++next) {
            bytes += flow.is_local ? 0 : envelope::packed_size(*next);
            receipt.fates.push_back(std::move(*next));
        }
        receipt.is_in_doubt = has_doubt || (flow.closed != nullptr && next != fates.end());
        send_(flow, receipt, now);
    } while (next != fates.end());
}

void Inflows::send_receipts(base::Instant now) {
    send_at_ = base::never;
    for (const envelope::FlowId id : std::exchange(owing_, {})) {
        if (Inflow* flow = find(id)) {
            flow->owes_receipt = false;
            send_receipt(*flow, now);
        }
    }
}

void Inflows::send_local_receipts(base::Instant now) {
    for (const envelope::FlowId id : std::vector(owing_)) {
        if (Inflow* flow = find(id); flow != nullptr && flow->is_local && flow->closed != nullptr) {
            send_receipt(*flow, now);
        }
    }
}

void Inflows::restore(std::vector<Inflow> flows, std::uint64_t incarnation, base::Instant now) {
    predecessor_ = static_cast<std::uint16_t>(incarnation);
    for (Inflow& flow : flows) {
        const auto has_no_service = [&](const Share& one) {
            return one.part >= flow.services.size();
        };
        if (flow.next == 0 || std::ranges::any_of(flow.shares, has_no_service)) {
            predecessor_.reset();
            continue;
        }
        for (Share& share : flow.shares) {
            Receiver& receiver = receivers_[share.client];
            receiver.flows.insert(flow.id);
            receiver.away_until = now + doubt_time;
            receiver.has_left_unwatched = true;
            for (auto& [first, run] : share.open) {
                run.order = ++runs_;
            }
        }
        if (!flow.is_local && !flow.source.empty()) {
            count_source(flow.source);
        }
        flow.used_at = review_at_ = now;
        const envelope::FlowId id = flow.id;
        flows_[id] = std::move(flow);
    }
}

}  // namespace jetway::router
