#include "router/forwarding/copied_requests.h"

#include "envelope/cursor.h"
#include "envelope/packer.h"
#include "router/forwarding/refuser.h"

namespace jetway::router {

namespace {

constexpr std::uint32_t requests_of_notice_max = 256;
constexpr std::size_t notified_machines_max = 8;

}  // namespace

// JobKeeper knows by itself whether a job has run.
void CopiedRequests::on_taken_back(Transit copy, base::Instant now) {
    const envelope::EnvelopeView& view = copy.view;
    if ((copy.flags & envelope::flag::possible_duplicate) == 0 || copy.parse() != nullptr ||
        view.id.empty() || view.id.size() > InFlight::longest_id || view.is_answer() ||
        !envelope::valid_address(view.answer_to()) || has_job_tag(copy.body, view)) {
        return;
    }
    keys_.add(envelope::RequestKey(Refuser::receiver_of_errors(view), view.id).hash(),
              original_lifetime(options_), now);
    const envelope::Address to = envelope::split_address(Refuser::receiver_of_errors(view));
    if (!to.machine.empty()) {
        return tell(table_.machine(to.machine), view, now);
    }
    const ServiceEntry* receiver = table_.service(to.service);
    const std::size_t count = receiver != nullptr ? receiver->offers.size() : 0;
    for (std::size_t i = 0; i < std::min(count, notified_machines_max); ++i) {
        tell(&table_.machine_at(receiver->offers[i].machine), view, now);
    }
}

// A notice travels in the open, so it must not name a protected request.
void CopiedRequests::tell(const MachineEntry* machine, const envelope::EnvelopeView& request,
                          base::Instant now) {
    if (machine == nullptr || machine->self || !machine->reachable() || machine->is_confined ||
        options_.access.is_confined ||
        options_.access.protects(envelope::split_address(request.destination).service)) {
        return;
    }
    Notice& notice = unsent_[machine->name];
    envelope::Packer(notice.pairs).text(Refuser::receiver_of_errors(request)).raw(request.id);
    if (++notice.requests == requests_of_notice_max) {
        send_notices(now);
    }
}

void CopiedRequests::send_notices(base::Instant now) {
    const envelope::ErrorFields error{
        std::string(envelope::notice::copied), {}, options_.machine, {}};
    for (const auto& [machine, notice] : std::exchange(unsent_, {})) {
        const std::string router = envelope::make_address("router", machine);
        base::Bytes data;
        envelope::Packer(data).array(std::size_t{2} * notice.requests).raw(notice.pairs);
        envelope::EnvelopeFields fields;
        fields.destination = router;
        fields.error = &error;
        fields.data = data;
        outlet_.originate(fields, 0, now, false);
    }
}

void CopiedRequests::take_notice(const envelope::EnvelopeView& view, base::Instant now) {
    envelope::Cursor data(view.data);
    std::uint32_t count = 0;
    data.read_array(count);
    std::string_view answer_to;
    base::ByteView id;
    for (count = std::min(count / 2, requests_of_notice_max);
         count > 0 && data.read_text(answer_to) && data.read_raw(id); --count) {
        keys_.add(envelope::RequestKey(answer_to, id).hash(), original_lifetime(options_), now);
    }
}

std::shared_ptr<base::Bytes> CopiedRequests::corrected(const envelope::EnvelopeView& answer,
                                                       base::Instant now) {
    if (answer.error.empty() || !answer.source.starts_with("router@") ||
        !contains({answer.destination, answer.in_reply_to}, now)) {
        return nullptr;
    }
    envelope::ErrorFields error = envelope::read_error(answer.error);
    if (!Refuser::admit_copy(error)) {
        return nullptr;
    }
    envelope::EnvelopeFields fields;
    fields.source = answer.source;
    fields.destination = answer.destination;
    fields.in_reply_to = answer.in_reply_to;
    fields.error = &error;
    auto body = std::make_shared<base::Bytes>();
    envelope::append_envelope(*body, fields);
    return body;
}

}  // namespace jetway::router
