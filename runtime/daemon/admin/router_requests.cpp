#include "runtime/daemon/admin/router_requests.h"

#include "envelope/address.h"
#include "envelope/cursor.h"
#include "envelope/packer.h"
#include "faces/http/site.h"
#include "router/connections/key_rights.h"

namespace jetway::daemon {

RouterRequests::RouterRequests(Carriers& carriers)
    : carriers_(carriers), timer_(carriers.loop(), [this] { on_timer(); }) {}

InProcessClient& RouterRequests::terminal() {
    if (terminal_ == nullptr || !terminal_->is_open()) {
        terminal_ = std::make_unique<InProcessClient>(
            carriers_, std::vector<envelope::ServiceEntry>{},
            [this](const envelope::EnvelopeView& view) { on_envelope(view); });
    }
    return *terminal_;
}

std::uint64_t RouterRequests::add(Pending pending, base::Duration timeout) {
    const base::Instant deadline = carriers_.loop().now() + timeout;
    timer_.set(std::min(timer_.at(), deadline));
    return pending_.add(deadline, std::move(pending));
}

void RouterRequests::ask(const void* owner, const router::ControlRequest& request,
                         const std::string& machine, const router::Arrival& who,
                         OnAnswer on_answer) {
    router::Router& router = carriers_.router();
    const base::Instant now = carriers_.loop().now();
    const std::uint64_t id = add({owner, std::move(on_answer)}, usual_timeout);
    if (machine != router.options().machine) {
        router::ControlRequest sent = request;
        if (request.name == "topics" &&
            !router::may_visitor_see_keys(router.options(), who, request.text("name"))) {
            sent.flags[std::string(router::hide_keys)] = true;
        }
        transmit(id, envelope::make_address("router", machine), http::pack(sent));
    } else if (request.changes_router()) {
        router.requests().commit(request, router.ask(request, who, now),
                                 [this, id](const auto& answer) {
                                     deliver({id, answer});
                                 });
        carriers_.turn();
    } else {
        router.ask_in_turn(request, who, "HTTP request " + std::to_string(id), now,
                           [this, id](const auto& answer) {
                               deliver({id, answer});
                           });
    }
}

std::uint64_t RouterRequests::send(const void* owner, const console::Request& request,
                                   OnAnswer on_answer) {
    const std::uint64_t id =
        add({owner, std::move(on_answer), request.many},
            request.timeout > base::Duration{} ? request.timeout : usual_timeout);
    transmit(id, request.destination(), request.packed());
    return id;
}

void RouterRequests::transmit(std::uint64_t id, const std::string& destination,
                              const base::Bytes& data) {
    base::Bytes raw_id;
    envelope::Packer(raw_id).number(id);
    envelope::EnvelopeFields fields;
    fields.destination = destination;
    fields.id = raw_id;
    fields.data = data;
    if (const base::Result<void> sent = terminal().send(fields); !sent) {
        queue({id, sent.error()});
    }
}

void RouterRequests::on_envelope(const envelope::EnvelopeView& view) {
    std::uint64_t id = 0;
    if (!envelope::Cursor(view.in_reply_to).read_unsigned(id) || !pending_.contains(id)) {
        return;
    }
    const std::string source(view.source);
    if (!view.error.empty()) {
        queue({id, envelope::error_of(view), envelope::read_error(view.error), source});
    } else if (queued_bytes_ + view.data.size() > queued_bytes_max) {
        queue({id, base::Error{"too-large", "too many answers wait at this router"}});
    } else {
        queued_bytes_ += view.data.size();
        queue({id, base::Bytes(view.data.begin(), view.data.end()), {}, source});
    }
}

void RouterRequests::queue(Answer answer) {
    answer.arrived = carriers_.loop().fresh_now();
    answers_.push_back(std::move(answer));
    timer_.set(carriers_.loop().now());
}

void RouterRequests::deliver(const Answer& answer) {
    if (const Pending* pending = pending_.find(answer.id)) {
        const OnAnswer on_answer = pending->on_answer;
        if (!pending->has_many_answers || !answer.data) {
            forget(answer.id);
        }
        on_answer(answer);
    }
}

// An answer that has come is never overtaken by its timeout.
void RouterRequests::on_timer() {
    const base::Instant now = carriers_.loop().now();
    if (!answers_.empty()) {
        const Answer answer = std::move(answers_.front());
        answers_.pop_front();
        queued_bytes_ -= answer.data ? answer.data->size() : 0;
        deliver(answer);
    }
    while (const std::uint64_t id = pending_.due(now)) {
        pending_.set_deadline(id, base::never);
        queue({id, base::Error{"timeout", "the router did not answer in time"}});
    }
    timer_.set(answers_.empty() ? pending_.next_deadline() : now);
}

void RouterRequests::cancel(const void* owner) {
    for (const std::uint64_t id : pending_.ids()) {
        if (pending_.find(id)->owner == owner) {
            forget(id);
        }
    }
}

}  // namespace jetway::daemon
