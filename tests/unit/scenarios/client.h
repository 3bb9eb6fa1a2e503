// Client: a program on one machine of a scenario. It attaches
// names, sends, and reports what it gets.
#pragma once

#include <string>
#include <vector>

#include "tests/unit/scenarios/narrator.h"

namespace jetway::scenarios {

class Client final : public sim::Actor {
public:
    Client(Narrator& narrator, sim::HostId host, std::vector<std::string> names)
        : narrator_(narrator), host_(host), names_(std::move(names)) {}

    // Returns false if no router accepts the connection.
    bool attach(sim::World& world);
    // With `hops` 0, the router uses its default.
    void send(sim::World& world, std::uint64_t number, const std::string& destination,
              std::uint8_t hops);

    sim::HostId host() const { return host_; }
    const std::vector<std::string>& names() const { return names_; }

    void on_bytes(sim::World& world, base::ByteView bytes) override;
    void on_closed(sim::World&) override {}

private:
    Narrator& narrator_;
    sim::HostId host_;
    std::vector<std::string> names_;
    envelope::FrameReader reader_{64U << 20U};
    bool greeted_ = false;
    std::vector<base::Bytes> held_;  // frames that wait for the router's HELLO
};

}  // namespace jetway::scenarios
