#include "router/forwarding/flow_entrance.h"

namespace jetway::router {

namespace {

// From this size on, the queue and the copy share one buffer.
constexpr std::size_t shared_copy_size_min = std::size_t{16} << 10U;

}  // namespace

// A message that only just fits into a frame has no room for a tag.
bool FlowEntrance::enters_flow(const Transit& transit, const Neighbour& next) const {
#ifdef JETWAY_WITHOUT_REQUEST_TAGS  // a test build with this bug: the simulator must find it
    if (transit.sort == Sort::request) {
        return false;
    }
#endif
    const MachineEntry* machine = of_.table().machine(transit.pin);
    const std::size_t length = envelope::least_length + transit.pin.size() + transit.body.size() +
                               envelope::FlowPrefix({}, transit.body).bytes().size();
    return machine != nullptr && machine->takes_flows() &&
           (next.max_frame == 0 || length <= next.max_frame);
}

bool FlowEntrance::send_in_flow(Outflow& flow, Transit& transit, Neighbour& next,
                                envelope::Header header, base::Instant now) {
    OutflowTable& outflows = of_.delivery.outflow_table();
    const envelope::FlowPrefix prefix(OutflowTable::next_tag(flow, transit.flags), transit.body);
    const bool is_large = transit.body.size() >= shared_copy_size_min;
    base::ByteView tagged =
        is_large ? transit.join_in_place(prefix.bytes(), transit.body) : base::ByteView();
    std::shared_ptr<base::Bytes> shared = !tagged.empty() ? *transit.owner
                                          : is_large      ? std::make_shared<base::Bytes>()
                                                          : nullptr;
    if (tagged.empty()) {
        base::Bytes& copy = is_large ? *shared : tagged_;
        copy.clear();
        copy.reserve(prefix.bytes().size() + transit.body.size());
        base::append(copy, prefix.bytes());
        base::append(copy, transit.body);
        tagged = copy;
    }
    header.flags &=
        static_cast<std::uint8_t>(~envelope::flag::possible_duplicate);  // the tag has that mark
    const base::ByteView body = std::exchange(transit.body, tagged);
    const auto* owner = std::exchange(transit.owner, shared != nullptr ? &shared : nullptr);
    const bool is_sent = of_.transmitter.send(next, header, transit, now);
    transit.body = body;
    transit.owner = owner;
    if (!is_sent) {
        return false;
    }
    if (shared != nullptr) {
        outflows.keep_shared(flow, kept_of(transit, now), std::move(shared), body.size(), now);
    } else {
        outflows.keep(flow, kept_of(transit, now), {}, body, now);
    }
    if (transit.sort == Sort::request) {
        of_.calls.log().on_sent(transit.view, transit.view.source, transit.is_protected);
    }
    transit.delivery.report_to = {};
    return true;
}

}  // namespace jetway::router
