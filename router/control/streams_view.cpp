// The answer to `streams`.
#include <array>
#include <nlohmann/json.hpp>

#include "base/hex.h"
#include "router/control/answers.h"
#include "router/stream_ends/stream_ends.h"

namespace jetway::router {

namespace {

std::string hexadecimal(std::uint64_t number) {
    std::array<std::uint8_t, sizeof(number)> bytes{};
    base::write_be(bytes.data(), number);
    return base::to_hex(bytes);
}

}  // namespace

Answer answer_streams(const RouterState& router, const ControlRequest& /*request*/) {
    Rows rows;
    using Label = streams::Stream::Label;
    for (const streams::Streams::View& one : router.stream_ends->list()) {
        const StreamUse* known = router.stream_ends->use_of(one.id);
        const Label use = known != nullptr       ? Label{known->service, known->owner}
                          : one.label != nullptr ? *one.label
                                                 : Label{};
        const Neighbour* next = router.paths.for_stream(one.machine, false);
        rows.add("id", hexadecimal(one.name), "service", use.service, "from", use.owner,
                 "machineId", one.machine, "via", next != nullptr ? next->machine : std::string(),
                 "opened", one.opened_here, "state", one.state, "ageMs",
                 base::to_microseconds(router.now - one.since) / 1000, "sentBytes", one.sent,
                 "receivedBytes", one.received, "keptBytes", one.kept, "unreadBytes", one.unread);
    }
    return packed(router.begin("jetway.streams/1"), {{"streams", &rows}});
}

}  // namespace jetway::router
