#include "runtime/daemon/admin/command_run.h"

#include "envelope/address.h"
#include "faces/console/commands.h"

namespace jetway::daemon {

CommandRun::CommandRun(io::Loop& loop, RouterRequests& requests, std::string verb,
                       std::string destination, std::string machine, Done done)
    : loop_(loop),
      requests_(requests),
      verb_(std::move(verb)),
      destination_(std::move(destination)),
      machine_(std::move(machine)),
      done_(std::move(done)),
      timer_(loop, [this] { on_timer(); }) {
    timer_.set(loop.now());
}

base::Duration CommandRun::timeout() const {
    constexpr base::Duration trace_step_timeout = std::chrono::seconds(2);
    return verb_ == "trace" ? trace_step_timeout : RouterRequests::usual_timeout;
}

void CommandRun::start() {
    if (verb_ == "doctor") {
        command_ = std::move(*console::make_doctor({verb_, {}, {{"--json", ""}}}));
    } else if (envelope::valid_address(destination_)) {
        command_ = verb_ == "ping" ? console::make_json_ping(destination_)
                                   : console::make_json_trace(destination_);
    } else {
        result_ =
            base::Error{"bad-request", verb_ + " needs `destination`: service or service@machine"};
        return;
    }
    command_->start(*this);
}

std::uint64_t CommandRun::ask(console::Request request) {
    return requests_.send(this, request, [this](const auto& answer) { on_answer(answer); });
}

void CommandRun::on_answer(const RouterRequests::Answer& answer) {
    if (result_) {
        return;
    }
    now_ = answer.arrived;
    source_ = answer.source;
    answer_bytes_ += answer.data ? answer.data->size() : 0;
    base::Result<envelope::Json> data =
        answer.data ? envelope::to_json(*answer.data) : answer.data.error();
    if (verb_ != "doctor" && !answer.error.code.empty()) {
        data = base::Error{answer.error.code, answer.error.message};
    }
    if (answer_bytes_ > RouterRequests::queued_bytes_max) {
        result_ =
            base::Error{"too-large", "the mesh is too large for this: run `jetway " + verb_ + "`"};
    } else if (verb_ == "ping" && !data) {  // over HTTP, a lost ping is an error
        const bool is_silent = source_.empty() && data.error().code == "timeout";
        result_ = is_silent ? base::Error{"timeout", "no answer came from " + destination_}
                            : data.error();
    } else {
        command_->on_answer(*this, answer.id, data);
    }
    set_timer();
}

void CommandRun::on_timer() {
    if (result_) {
        const Done done = std::move(done_);
        const base::Result<envelope::Json> result = std::move(*result_);
        return done(result);
    }
    now_ = loop_.fresh_now();
    command_ == nullptr ? start() : command_->on_time(*this);
    set_timer();
}

void CommandRun::set_timer() {
    timer_.set(result_ ? loop_.now() : command_->wake_at());
}

}  // namespace jetway::daemon
