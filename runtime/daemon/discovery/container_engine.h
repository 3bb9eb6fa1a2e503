// ContainerEngine: follows the containers with the label `jetway.service` at the socket of Docker or
// Podman.
//
//     an event, or 30 s ──► read the list ──► read the details that it lacks ──► on_list
//
// The list is the truth, and events only say when to read it. Promises: a reading begins after each
// event, and after each gap in the events. No number of events delays or cancels a reading.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>

#include "envelope/json.h"
#include "runtime/daemon/http_call.h"

namespace jetway::daemon {

class ContainerEngine {
public:
    using OnList = std::function<void(const envelope::Json& containers)>;
    using OnFailure = std::function<void(const base::Error& why)>;

    // The callbacks must not destroy this object.
    ContainerEngine(io::Loop& loop, std::string socket, OnList on_list, OnFailure on_failure);

private:
    using Details = std::map<std::string, envelope::Json>;  // by the id of the container
    // A list that is being completed.
    struct Reading {
        envelope::Json containers;
        std::size_t completed = 0;
        Details details{};
    };

    HttpCall::Request request_for(std::string path) const;
    void get(std::string path, std::function<void(const base::Result<envelope::Json>&)> then);
    void subscribe();
    void on_events(std::string_view piece);
    void read_within(base::Duration delay);
    void read_list();
    void complete_list();
    const envelope::Json* details_of(const std::string& id);

    io::Loop& loop_;
    const std::string socket_;
    const OnList on_list_;
    const OnFailure on_failure_;
    Reading reading_;
    Details last_details_;
    bool is_podman_ = false;
    base::Instant next_reading_ = base::never;
    base::Instant settled_at_{};      // when the list shows the last event for sure
    std::unique_ptr<HttpCall> call_;  // during a reading
    std::unique_ptr<HttpCall> events_;
    io::Timer read_timer_;
    io::Timer subscribe_timer_;
};

}  // namespace jetway::daemon
