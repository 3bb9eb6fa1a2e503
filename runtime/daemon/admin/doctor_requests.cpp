#include "runtime/daemon/admin/doctor_requests.h"

#include "envelope/cursor.h"
#include "envelope/packer.h"
#include "faces/console/commands.h"

namespace jetway::daemon {

DoctorRequests::DoctorRequests(Carriers& carriers)
    : carriers_(carriers), timer_(carriers.loop(), [this] { on_timer(); }) {}

void DoctorRequests::run(const void* client, Done done) {
    waiting_[client] = std::move(done);
    timer_.set(now());
}

std::uint64_t DoctorRequests::ask(console::Request request) {
    const std::uint64_t id = pending_.add(now() + timeout(), true);
    base::Bytes raw_id;
    envelope::Packer(raw_id).number(id);
    const base::Bytes data = request.packed();
    const std::string destination = request.destination();
    envelope::EnvelopeFields fields;
    fields.destination = destination;
    fields.id = raw_id;
    fields.data = data;
    if (const base::Result<void> sent = terminal_->send(fields); !sent && pending_.take(id)) {
        answers_.emplace_back(id, sent.error());
    }
    return id;
}

void DoctorRequests::on_envelope(const envelope::EnvelopeView& view) {
    std::uint64_t id = 0;
    if (!envelope::Cursor(view.in_reply_to).read_unsigned(id) || !pending_.take(id)) {
        return;
    }
    constexpr std::size_t answer_bytes_max = std::size_t{64} << 20U;
    answer_bytes_ += view.data.size();
    if (answer_bytes_ > answer_bytes_max) {
        result_ = base::Error{"too-large", "the mesh is too large for this: run `jetway doctor`"};
    } else if (view.error.empty()) {
        answers_.emplace_back(id, base::Bytes(view.data.begin(), view.data.end()));
    } else {
        answers_.emplace_back(id, envelope::error_of(view));
    }
    timer_.set(now());
}

void DoctorRequests::on_timer() {
    if (command_ == nullptr && !waiting_.empty()) {
        if (terminal_ == nullptr || !terminal_->is_open()) {
            terminal_ = std::make_unique<InProcessClient>(
                carriers_, std::vector<envelope::ServiceEntry>{},
                [this](const envelope::EnvelopeView& view) { on_envelope(view); });
        }
        command_ = std::move(*console::make_doctor({"doctor", {}, {{"--json", ""}}}));
        command_->start(*this);
    }
    while (const std::uint64_t id = pending_.due(now())) {
        pending_.take(id);
        answers_.emplace_back(id, base::Error{"timeout", "the router did not answer in time"});
    }
    if (!result_ && !answers_.empty()) {
        const auto [id, answer] = std::move(answers_.front());
        answers_.pop_front();
        command_->on_answer(*this, id, answer ? envelope::to_json(*answer) : answer.error());
    }
    if (!result_) {
        return timer_.set(answers_.empty() ? pending_.next_deadline() : now());
    }
    const base::Result<envelope::Json> result = std::move(*result_);
    result_.reset();
    command_ = nullptr;
    pending_.clear();
    answers_.clear();
    answer_bytes_ = 0;
    for (const auto& [client, done] : std::exchange(waiting_, {})) {
        done(result);
    }
}

}  // namespace jetway::daemon
