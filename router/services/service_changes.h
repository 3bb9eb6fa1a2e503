// ServiceChanges: what happened to the services of this machine, for the history and the log.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/report.h"
#include "envelope/announce.h"
#include "router/services/attachments.h"

namespace jetway::services {

// The state of one service on one machine, with all its instances.
struct ServiceState {
    envelope::Health health = envelope::Health::detached;  // `up` if any instance is
    std::uint32_t up = 0;                                  // how many instances are up

    friend bool operator==(const ServiceState&, const ServiceState&) = default;
};

struct ServiceChange {
    enum class Cause : std::uint8_t { attach, detach, drain, probe, registration };

    std::string service;
    std::optional<ServiceState> state;  // after the change; empty if the service is gone
    Cause cause = Cause::attach;
    ClientId client = 0;  // the client that attached, detached or was probed, or 0
};

struct ServiceChanges {
    std::vector<ServiceChange> services;
    std::vector<base::Report> reports;
};

}  // namespace jetway::services
