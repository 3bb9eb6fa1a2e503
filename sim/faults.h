// Faults: breaks a simulated mesh in many ways, and repairs it in the end. The seed decides where
// and for how long.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "sim/checker.h"
#include "sim/intruder.h"
#include "sim/service.h"
#include "sim/world.h"

namespace jetway::sim {

enum class Fault : std::uint8_t {
    cut,        // a link fails, and its connections break
    half_open,  // a link carries nothing in one direction or both, and its connections stay open
    reset,      // a connection breaks, perhaps within a frame
    crash,      // a machine goes down and comes back, sometimes with a clock that went back
    pause,      // a machine does nothing for a while, and then catches up
    partition,  // all links between two halves of the mesh fail
    slow,       // a service doesn't read for a while
    flap,       // a service detaches and attaches
    twin,       // a second machine has the same name
    corrupt,    // bits change on their way
    liar,       // a neighbour announces nonsense
    forger,     // two neighbours announce false catalogs of other machines
    greedy,     // a program asks and attaches without a pause
    echo,       // two programs answer each other's answers
    restart,    // a router announces its end, stops, and starts again
    rebind,     // a NAT forgets the connections of a link, and tells nobody
};
inline constexpr std::array<std::string_view, 16> fault_names = {
    "cut",  "half-open", "reset", "crash",  "pause",  "partition", "slow",    "flap",
    "twin", "corrupt",   "liar",  "forger", "greedy", "echo",      "restart", "rebind"};

// Liar: a neighbour that speaks the protocol, but announces nonsense: machines that don't exist,
// invented costs and sequence numbers, wrong digests, and sometimes random bytes.
// A forger announces false catalogs of the other machines, which seem to be newer than the true
// ones. It has an accomplice at another router. When it hears a new catalog, the accomplice announces
// a false one with the same numbers there, before the true one arrives.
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

class Faults {
public:
    Faults(World& world, Checker& checker, std::vector<std::unique_ptr<Service>>& services,
           std::uint64_t seed)
        : world_(world), checker_(checker), services_(services), random_(seed) {}

    // Starts a fault at a random place. It ends by itself, before `until`.
    void inject(Fault fault, base::Instant until);
    // Ends all faults that haven't ended yet.
    void end_all();

    std::uint64_t happened(Fault fault) const { return happened_[static_cast<std::size_t>(fault)]; }

private:
    void end_after(base::Instant until, std::function<void()> end);
    void crash(base::Instant until);
    void restart(base::Instant until);
    void partition(base::Instant until);
    void twin(base::Instant until);
    void liar(base::Instant until, bool forges);
    void greedy(base::Instant until);
    void echo(base::Instant until);
    void let_in(std::unique_ptr<Intruder> intruder, base::Instant until);
    std::size_t any_link() { return random_.below(world_.topology().links.size()); }
    HostId any_host() { return static_cast<HostId>(random_.below(world_.hosts())); }

    World& world_;
    Checker& checker_;
    std::vector<std::unique_ptr<Service>>& services_;
    base::Random random_;
    std::vector<std::unique_ptr<Liar>> liars_;
    std::vector<std::unique_ptr<Intruder>> intruders_;
    std::vector<HostId> twins_;
    std::uint64_t incarnation_ = 1'000'000;
    std::array<std::uint64_t, fault_names.size()> happened_{};
};

}  // namespace jetway::sim
