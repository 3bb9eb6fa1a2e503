// The answers to `outbox`.
#include <charconv>
#include <nlohmann/json.hpp>
#include <ranges>

#include "envelope/call_id.h"
#include "envelope/json.h"
#include "router/control/answers.h"
#include "router/outbox/outbox.h"

namespace jetway::router {

namespace {

using outbox::Errand;
using outbox::Shelf;

nlohmann::ordered_json outbox_queue_json(const outbox::Queue& queue, const RouterState& router) {
    const outbox::QueueRecord record = queue.record();
    const outbox::Stock& waiting = record.stocks[Shelf::waiting];
    const outbox::Why why = queue.why(router.now);
    const outbox::Millis clock = router.outbox->clock(router.now);
    return {{"destination", record.destination},
            {"waiting", waiting.count},
            {"underWay", queue.under_way()},
            {"oldestMs", waiting.count > 0 ? clock - std::min(clock, record.oldest_at) : 0},
            {"dead", record.stocks[Shelf::dead].count},
            {"orphans", record.stocks[Shelf::orphans].count},
            {"bytes", record.stocks.bytes()},
            {"first", record.first},
            {"next", record.next},
            {"code", why.code},
            {"why", base::as_utf8(why.message)}};
}

std::optional<std::vector<std::uint64_t>> numbers_in(std::string_view list) {
    std::vector<std::uint64_t> numbers;
    for (const auto part : std::views::split(list, ',')) {
        const char* const end = std::to_address(part.end());
        const auto [stop, error] =
            std::from_chars(std::to_address(part.begin()), end, numbers.emplace_back());
        if (error != std::errc() || stop != end) {
            return std::nullopt;
        }
    }
    return numbers;
}

base::Result<Errand> errand_of(const ControlRequest& request) {
    constexpr std::array<std::string_view, 3> actions{"list", "retry", "drop"};
    const auto* action = std::ranges::find(actions, request.text("action"));
    const auto serials = numbers_in(request.text("ids"));
    const auto from = numbers_in(request.texts.contains("from") ? request.text("from") : "0,0");
    if (action == actions.end() || !serials || !from || from->size() != 2 ||
        std::ranges::any_of(*serials, [](auto one) { return one >= outbox::serials_end; })) {
        return base::Error{"bad-envelope",
                           "`action` is list, retry or drop, and `ids` are numbers from `list`"};
    }
    Errand errand{.action = static_cast<Errand::Action>(action - actions.begin()),
                  .destination = std::string(request.text("destination")),
                  .is_for_dead = request.flag("dead") || *action == "retry",
                  .serials = {serials->begin(), serials->end()},
                  .from = from->front(),
                  .until = from->back()};
    if (errand.destination.empty() && errand.action != Errand::Action::list) {
        return base::Error{"bad-envelope", std::string(*action) + " needs `destination`"};
    }
    return errand;
}

// Values are JSON texts, so that no sender's bytes can make the answer unreadable.
nlohmann::ordered_json letter_json(const Errand::Listed& listed, outbox::Millis clock,
                                   std::size_t bytes_max) {
    const outbox::Letter& letter = listed.letter;
    nlohmann::ordered_json row = {{"destination", listed.destination},
                                  {"id", outbox::serial_of(listed.key)},
                                  {"ageMs", clock - std::min(clock, letter.stored_at)},
                                  {"bytes", letter.envelope.size()},
                                  {"mayHaveRun", letter.is_marked},
                                  {"orphan", outbox::shelf_of(listed.key) == Shelf::orphans}};
    if (letter.error != nullptr) {
        row["error"] = {{"code", base::as_utf8(letter.error->code)},
                        {"message", base::as_utf8(letter.error->message)},
                        {"at", base::as_utf8(letter.error->at)}};
    } else if (letter.expires_at != 0 && clock >= letter.expires_at) {
        row["error"] = {{"code", "expired"}, {"message", "it will not be sent"}, {"at", ""}};
    }
    if (envelope::EnvelopeView view; envelope::read_envelope(letter.envelope, view) == nullptr) {
        row["callId"] = envelope::call_id(letter.envelope, view);
        row["replyTo"] = view.reply_to;
        for (const auto& [key, raw] : {std::pair("headers", view.headers), {"data", view.data}}) {
            if (const auto text = envelope::json_text(raw); text && text->size() <= bytes_max) {
                row[key] = base::as_utf8(*text);
            } else if (!raw.empty()) {
                row["omitted"] = true;
            }
        }
    }
    return row;
}

}  // namespace

nlohmann::ordered_json outbox_totals_json(const RouterState& router) {
    constexpr std::size_t shown_max = 8;
    if (router.outbox == nullptr) {
        return nullptr;
    }
    const outbox::Outbox& all = *router.outbox;
    const outbox::Millis clock = all.clock(router.now);
    std::vector<std::tuple<std::uint64_t, outbox::Millis, const outbox::Queue*>> ranked;
    outbox::Millis oldest = 0;
    for (const auto& [id, queue] : all.queues()) {
        const outbox::Stocks& stocks = queue.stocks();
        const outbox::Millis age = stocks[Shelf::waiting].count > 0
                                       ? clock - std::min(clock, queue.record().oldest_at)
                                       : 0;
        oldest = std::max(oldest, age);
        if (stocks.count() > 0) {
            ranked.emplace_back(stocks[Shelf::dead].count, age, &queue);
        }
    }
    std::ranges::stable_sort(ranked, std::greater(), [](const auto& one) {
        return std::pair(std::get<0>(one), std::get<1>(one));
    });
    nlohmann::ordered_json worst = nlohmann::ordered_json::array();
    for (std::size_t i = 0; i < std::min(ranked.size(), shown_max); ++i) {
        worst.push_back(outbox_queue_json(*std::get<2>(ranked[i]), router));
    }
    return {{"waiting", all.totals()[Shelf::waiting].count},
            {"oldestMs", oldest},
            {"dead", all.totals()[Shelf::dead].count},
            {"orphans", all.totals()[Shelf::orphans].count},
            {"droppedOrphans", all.dropped_orphans()},
            {"refused", all.refused()},
            {"bytes", all.totals().bytes()},
            {"capacityBytes", all.capacity()},
            {"problem", all.problem(router.now)},
            {"damage", all.damage()},
            {"queues", std::move(worst)}};
}

Answer answer_outbox(const RouterState& router, const ControlRequest& request) {
    if (router.outbox == nullptr) {
        return base::Error{"unsupported", "this router has no outbox"};
    }
    if (request.texts.contains("action")) {
        const base::Result<Errand> errand = errand_of(request);
        return errand ? Answer(packed(router.begin("jetway.outbox-action/1"))) : errand.error();
    }
    nlohmann::ordered_json answer = router.begin("jetway.outbox/1");
    answer.update(outbox_totals_json(router));
    answer["open"] = router.outbox->is_open();
    answer["queues"].clear();
    const std::string_view only = request.text("destination");
    for (const auto& [id, queue] : router.outbox->queues()) {
        if (queue.stocks().count() > 0 && (only.empty() || only == queue.destination())) {
            answer["queues"].push_back(outbox_queue_json(queue, router));
        }
    }
    return packed(answer);
}

void run_outbox_action(const RouterState& router, const ControlRequest& request,
                       const std::function<void(const Answer&)>& then) {
    Errand errand = *errand_of(request);
    errand.then = [&router, then](const base::Result<Errand::Done>& done) {
        if (!done) {
            return then(done.error());
        }
        nlohmann::ordered_json answer = router.begin("jetway.outbox-action/1");
        answer["count"] = done->count;
        answer["skipped"] = done->skipped;
        answer["next"] =
            done->next == 0 ? "" : std::to_string(done->next) + "," + std::to_string(done->until);
        answer["messages"] = nlohmann::ordered_json::array();
        for (const Errand::Listed& listed : done->letters) {
            answer["messages"].push_back(letter_json(listed, router.outbox->clock(router.now),
                                                     router.options.terminal.max_frame / 4));
        }
        then(packed(answer));
    };
    router.outbox->run(std::move(errand), router.now);
}

}  // namespace jetway::router
