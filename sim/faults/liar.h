// Liar: a neighbour that speaks the protocol, but announces nonsense: machines that don't exist,
// invented costs and sequence numbers, wrong digests, and sometimes random bytes.
// A forger announces false catalogs of the other machines, which seem to be newer than the true
// ones. It has an accomplice at another router. When it hears a new catalog, the accomplice announces
// a false one with the same numbers there, before the true one arrives.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "envelope/announce.h"
#include "sim/world/world.h"

namespace jetway::sim {

class Liar final : public Actor {
public:
    // Connects to `victim`, and lies about `machines`.
    Liar(std::string name, HostId victim, std::vector<std::string> machines, std::uint64_t seed,
         bool forges, Liar* accomplice)
        : name_(std::move(name)),
          victim_(victim),
          machines_(std::move(machines)),
          random_(seed),
          forges_(forges),
          accomplice_(accomplice) {}

    void begin(World& world);
    void end(World& world);

    void on_bytes(World& world, base::ByteView bytes) override;
    void on_closed(World& world) override;

private:
    void send(World& world, envelope::Kind kind, const base::Bytes& body);
    void lie(World& world);
    base::Bytes nonsense();
    base::Bytes forgery();
    void hear(World& world, const envelope::Announce& announce);
    envelope::Catalog false_catalog(const std::string& machine, std::uint64_t incarnation,
                                    std::uint64_t revision);

    std::map<std::string, envelope::Catalog> true_;  // the last one that it has heard of each
    std::string name_;
    HostId victim_;
    std::vector<std::string> machines_;
    base::Random random_;
    bool forges_;
    Liar* accomplice_;
    std::map<std::string, std::pair<std::uint64_t, std::uint64_t>> heard_;  // incarnation, revision
    envelope::FrameReader reader_{64U << 20U};
    bool active_ = false;
    bool first_ = true;
    std::uint32_t turn_ = 0;
};

}  // namespace jetway::sim
