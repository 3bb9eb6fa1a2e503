#include "runtime/daemon/admin/way_requests.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <vector>

#include "envelope/address.h"
#include "envelope/cursor.h"

namespace jetway::daemon {

namespace {

using envelope::Json;

constexpr base::Duration ping_timeout = std::chrono::seconds(5);

// In the id of an envelope, these lowest bits are the step of the trace. The bits above them are
// the number of the request.
constexpr unsigned step_bits = 16;

}  // namespace

WayRequests::WayRequests(Carriers& carriers)
    : carriers_(carriers), timer_(carriers.loop(), [this] { on_timer(); }) {}

void WayRequests::ask(const void* owner, const router::ControlRequest& request,
                      const std::string& machine, Done done) {
    if (terminal_ == nullptr || !terminal_->is_open()) {
        terminal_ = std::make_unique<InProcessClient>(
            carriers_, std::vector<envelope::ServiceEntry>{},
            [this](const envelope::EnvelopeView& view) { on_envelope(view); });
    }
    const base::Instant now = carriers_.loop().now();
    Asked asked{owner, std::string(request.text("destination")), machine, std::move(done), {}};
    if (!envelope::valid_address(asked.destination)) {
        asked.answer = base::Error{
            "bad-request", request.name + " needs `destination`: service or service@machine"};
    } else if (request.name == "trace") {
        console::Trace::Options options;
        options.destination = asked.destination;
        options.from = machine;
        options.asker = terminal_->address();
        asked.trace.emplace(std::move(options), now);
    }
    asked_.emplace(++last_, std::move(asked));
    timer_.set(now);
}

void WayRequests::forget(const void* owner) {
    std::erase_if(asked_, [owner](const auto& one) { return one.second.owner == owner; });
}

void WayRequests::send(std::uint64_t id, const std::string& to, const Json& data) {
    base::Bytes raw_id;
    base::Bytes raw_data;
    envelope::append_json(raw_id, id);
    envelope::append_json(raw_data, data);
    envelope::EnvelopeFields fields;
    fields.destination = to;
    fields.id = raw_id;
    fields.data = raw_data;
    // If the router has closed the terminal, no answer comes, and the request times out.
    static_cast<void>(terminal_->send(fields));
}

// This can be called while send() runs, if this machine's router answers.
void WayRequests::on_envelope(const envelope::EnvelopeView& view) {
    std::uint64_t id = 0;
    if (!envelope::Cursor(view.in_reply_to).read_unsigned(id)) {
        return;
    }
    const auto found = asked_.find(id >> step_bits);
    const base::Result<Json> data = envelope::to_json(view.data);
    if (found == asked_.end() || (view.error.empty() && !data)) {
        return;
    }
    Asked& asked = found->second;
    const std::uint64_t step = id & ((1U << step_bits) - 1);
    const base::Instant now = carriers_.loop().fresh_now();
    if (!view.error.empty()) {
        const envelope::ErrorFields error = envelope::read_error(view.error);
        if (asked.trace) {
            asked.trace->on_error(step, error.code, error.message, error.at, now);
        } else {
            asked.answer = base::Error{error.code, error.message};
        }
    } else if (asked.trace) {
        asked.trace->on_answer(step, view.source, *data, now);
    } else if (asked.pong.add(*data)) {
        asked.pong.round_trip = now - asked.sent;
        asked.answer = console::summarize({asked.pong}, 1).json(asked.destination);
    }
    timer_.set(carriers_.loop().now());
}

// Sends what has to be sent now, and notes the answer if there is one.
void WayRequests::advance(std::uint64_t number, Asked& asked) {
    const base::Instant now = carriers_.loop().now();
    const std::uint64_t id = number << step_bits;
    if (!asked.trace) {
        if (asked.sent == base::never && !asked.answer) {
            asked.sent = carriers_.loop().fresh_now();
            send(id, envelope::make_address("router", asked.machine),
                 {{"request", "ping"}, {"args", {{"destination", asked.destination}}}});
        } else if (!asked.answer && now >= asked.sent + ping_timeout) {
            asked.answer = base::Error{"timeout", "no answer came from " + asked.destination};
        }
        return;
    }
    if (asked.trace->next_deadline() <= now) {
        asked.trace->on_deadline(now);
    }
    // An answer can come at once, and lead to more requests.
    for (auto requests = asked.trace->take_requests(); !requests.empty();
         requests = asked.trace->take_requests()) {
        for (const console::Trace::Request& request : requests) {
            send(id | request.id, request.to, request.data);
        }
    }
    if (asked.trace->done()) {
        asked.answer = asked.trace->json();
    }
}

void WayRequests::on_timer() {
    std::vector<Asked> done;
    base::Instant next = base::never;
    for (auto one = asked_.begin(); one != asked_.end();) {
        advance(one->first, one->second);
        Asked& asked = one->second;
        if (asked.answer) {
            done.push_back(std::move(asked));
            one = asked_.erase(one);
            continue;
        }
        next =
            std::min(next, asked.trace ? asked.trace->next_deadline() : asked.sent + ping_timeout);
        ++one;
    }
    timer_.set(next);
    for (const Asked& asked : done) {
        asked.done(*asked.answer);
    }
}

}  // namespace jetway::daemon
