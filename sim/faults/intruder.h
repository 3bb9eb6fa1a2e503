// Intruder: an ordinary program that harms others, by mistake or on purpose.
//
//   greedy    asks routers for long answers without a pause, and attaches many long services
//   echoing   answers answers: two of these send an envelope to and fro without end
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "envelope/envelope.h"
#include "sim/world/world.h"

namespace jetway::sim {

class Intruder final : public Actor {
public:
    enum class Kind : std::uint8_t { greedy, echoing };

    // `name` is its service. A greedy one asks the routers in `others`. An echoing one begins with
    // an envelope to each service in `others`.
    Intruder(Kind kind, HostId host, std::string name, std::vector<std::string> others)
        : kind_(kind), host_(host), name_(std::move(name)), others_(std::move(others)) {}

    void begin(World& world);
    void end(World& world);

    void on_bytes(World& world, base::ByteView bytes) override;
    void on_closed(World&) override { active_ = false; }

private:
    void send(World& world, envelope::Kind kind, const base::Bytes& body);
    void send_to(World& world, std::string_view destination, base::ByteView data);
    void ask_and_attach(World& world);

    Kind kind_;
    HostId host_;
    std::string name_;
    std::vector<std::string> others_;
    envelope::FrameReader reader_{64U << 20U};
    bool active_ = false;
    std::uint32_t attached_ = 0;
    std::uint32_t answers_ = 0;
};

}  // namespace jetway::sim
