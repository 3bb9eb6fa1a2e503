// Storage: where the changes that commands make outlast the router. The daemon has one. A change is
// in force at once, but its command is answered only when it is committed.
#pragma once

#include <functional>

#include "router/control/control_requests.h"

namespace jetway::router {

class Storage {
public:
    using OnCommitted = std::function<void(const base::Result<void>&)>;

    virtual ~Storage() = default;

    // Calls `then` when the disk has what `request` has just changed, or with the error
    // `not-stored`. If it doesn't call at once, a turn of the router follows the call.
    virtual void commit(const ControlRequest& request, OnCommitted then) = 0;
    // The same for callers that can't answer later. It blocks.
    virtual base::Result<void> commit_now(const ControlRequest& request) = 0;
};

}  // namespace jetway::router
