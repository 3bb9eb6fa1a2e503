#include "faces/console/request.h"

#include <algorithm>

#include "envelope/address.h"
#include "router/control/control_requests.h"

namespace jetway::console {

using envelope::Json;

std::string Request::destination() const {
    return to.empty() ? envelope::make_address("router", machine) : to;
}

base::Bytes Request::packed() const {
    Json content = data;
    if (to.empty()) {
        content = {{"request", name}};
        if (!args.is_null()) {
            content["args"] = args;
        }
    }
    base::Bytes raw;
    if (!content.is_null()) {
        envelope::append_json(raw, content);
    }
    return raw;
}

bool Request::changes_router() const {
    const router::RequestKind* kind = router::find_request(name);
    const auto is_given = [this](const router::RequestArgument& one) {
        const auto value = args.find(one.name);
        return one.changes && value != args.end() && *value != false;
    };
    return kind != nullptr && (kind->changes || std::ranges::any_of(kind->arguments, is_given));
}

}  // namespace jetway::console
