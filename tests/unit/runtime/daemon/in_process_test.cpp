// Programs that embed a router make these calls, so they must keep compiling.
#include "runtime/daemon/in_process.h"

namespace jetway::daemon::testing {

template <typename Client>
constexpr bool takes_empty_service_list = requires(Carriers& carriers) {
    Client(carriers, {}, [](const envelope::EnvelopeView&) {});
};
static_assert(takes_empty_service_list<InProcessClient>);

}  // namespace jetway::daemon::testing
