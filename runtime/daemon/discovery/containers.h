// Containers: registers the containers of this machine that have the label `jetway.service`
// (docs/containers.md), and deregisters them when they end.
//
// The engine's list of containers is the truth. Its events only say when to look again. While the
// engine doesn't answer, the containers stay registered, and their checks show whether they work.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/failure_log.h"
#include "envelope/json.h"
#include "runtime/daemon/carriers.h"

namespace jetway::daemon {

class ContainerEngine;

class Containers {
public:
    explicit Containers(Carriers& carriers);
    ~Containers();
    Containers(const Containers&) = delete;
    Containers& operator=(const Containers&) = delete;

    // Follows the engine at this socket. `docker` stands for its usual one; empty: none.
    void follow(const std::string& engine);
    bool has(const services::InstanceKey& instance) const;

private:
    struct Registered {
        router::ControlRequest request;
        std::string domain;
    };

    bool is_registered(const services::InstanceKey& instance) const;
    void update(const envelope::Json& containers);
    bool carry_out(const router::ControlRequest& request);
    void report(const std::string& event, const std::string& what, const base::Error& why);

    Carriers& carriers_;
    std::string socket_;
    std::unique_ptr<ContainerEngine> engine_;
    // What was registered here: service and address.
    std::map<services::InstanceKey, Registered> known_;
    base::FailureLog failures_;
};

}  // namespace jetway::daemon
