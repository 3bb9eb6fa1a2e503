// Rendezvous: the attempts of this router to get a connection to another one, also through NAT
// (docs/protocol.md, "Direct links"). Of the two, the router with the smaller name leads.
//
//     leader                      follower
//        ◄────────── want ───────────         only the follower has traffic
//        ─────────── offer ─────────►
//        ◄────────── answer ─────────         both dial the other's addresses
//        ─────────── punch ─────────►         none has answered. Each asks an observer for the
//        ◄────────── ready ──────────         outside address of a fresh port
//        ─────────── sync ──────────►         both dial that at the same time, in up to three rounds
//        ─────────── failed ────────►         both back off
//
// Promises: it dials only what may_dial_directly() allows, and at most `dials_per_second`.
// Left to others: who may have a direct link, the dials, and all that follows a connection.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/result.h"
#include "envelope/direct.h"
#include "router/connections/connection.h"
#include "router/direct/addresses.h"
#include "router/direct/observation.h"

namespace jetway::router {

// An effect. After `observe`, call on_observed(). The others end in on_dial_failed(), or in a
// connection with mutual TLS.
struct DirectDial {
    enum class Kind : std::uint8_t { plain, observe, punch };

    Kind kind = Kind::plain;
    std::string machine;
    std::uint64_t attempt = 0;
    std::string address;
    std::uint16_t from_port = 0;  // of a punch
    bool is_tls_client = true;    // both ends dial a punch, so the follower is its TLS server
    bool for_streams = false;     // it is for the second connection of a link
};

class Rendezvous {
public:
    static constexpr std::size_t dials_per_second = 400;
    static constexpr int rounds_max = 3;
    static constexpr base::Duration punch_timeout = std::chrono::milliseconds(1'500);

    Rendezvous(std::string self, base::Random random) : self_(std::move(self)), random_(random) {}
    // Makes the Rendezvous for second connections. Its dials count towards this one's rate, and come
    // from this one's take_dials(). So this one must outlive it.
    Rendezvous for_streams();

    // New addresses end all pauses, because the machine has probably moved.
    void set_own(OwnAddresses own);
    const OwnAddresses& own() const { return own_; }
    bool leads(std::string_view machine) const { return self_ < machine; }

    // True unless an attempt with that machine runs, or is paused.
    bool is_due(const std::string& machine, base::Instant now) const;
    void begin(const std::string& machine, base::Instant now);
    void on_notice(const std::string& machine, const envelope::DirectNotice& notice,
                   base::Instant now);
    // Ends the attempt, tells the other router why, and backs off.
    void give_up(const std::string& machine, const std::string& why, base::Instant now);

    // The address at which an observer has seen a connection from this port.
    struct Observed {
        std::uint16_t port = 0;
        std::string outside;
    };
    void on_observed(const DirectDial& dial, const base::Result<Observed>& observed,
                     base::Instant now);
    void on_dial_failed(const DirectDial& dial, const base::Error& why, base::Instant now);

    void on_linked(const std::string& machine);
    enum class Ending : std::uint8_t { routine, broken, useless };
    void on_unlinked(const std::string& machine, Ending ending, const std::string& why,
                     base::Duration lifetime, base::Instant now);
    // Call it when that machine has restarted, or has left the mesh.
    void forget(const std::string& machine) { peers_.erase(machine); }

    void on_deadline(base::Instant now);
    base::Instant next_deadline() const;

    struct Message {
        std::string machine;
        envelope::DirectNotice notice;
    };
    std::vector<Message> take_messages() { return std::exchange(messages_, {}); }
    std::vector<DirectDial> take_dials() { return std::exchange(dials_, {}); }

    struct Status {
        bool is_trying = false;
        std::string why{};  // of the last failure
        base::Instant retry_at{};
    };
    Status status(const std::string& machine) const;
    std::size_t attempts() const;  // that run now

    struct Counters {
        std::uint64_t attempts = 0;  // with an offer, sent or taken
        std::uint64_t failed = 0;
        std::uint64_t refused_addresses = 0;
        std::uint64_t limited_dials = 0;
    };
    const Counters& counters() const { return counters_; }

private:
    enum class Phase : std::uint8_t { asking, plain, observing, waiting, punching, last };
    struct Attempt {
        std::uint64_t number = 0;  // 0 while a follower waits for the offer
        Phase phase = Phase::asking;
        base::Instant until{};     // of the phase
        base::Instant timed_at{};  // when the offer or `punch` left, or `punch` came
        base::Duration round_trip{};
        bool peer_can_punch = false;
        int round = 0;
        Observation observation{};
        std::uint16_t port = 0;
        std::string their_outside{};
        base::Instant dial_at = base::never;  // or when `want` or the next observer is due
        int redials = 0;
        bool changes_ports = false;
        bool peer_changes_ports = false;
        std::string obstacle{};  // why no round could begin
        std::string
            unobserved{};  // the machine whose outside address was unknown in the last round
    };
    struct Peer {
        std::optional<Attempt> attempt;
        std::optional<base::Instant> began_at;
        base::Instant retry_at{};
        base::Duration pause{};
        bool has_worked = false;
        std::string why;
    };

    bool can_punch() const { return own_.listens && own_.obstacle.empty(); }
    std::string why_no_punch() const;
    bool may_begin_again(const Peer& peer, base::Instant now) const;
    Attempt* attempt_of(const std::string& machine, std::uint64_t number);
    void on_offer(const std::string& machine, const envelope::DirectNotice& offer,
                  base::Instant now);
    void on_step(const std::string& machine, Attempt& attempt, const envelope::DirectNotice& notice,
                 base::Instant now);
    void on_phase_over(const std::string& machine, Attempt& attempt, base::Instant now);
    void observe(const std::string& machine, Attempt& attempt, base::Instant now);
    std::vector<std::string> observers_for(const std::string& machine,
                                           const Attempt& attempt) const;
    void ask_observers(const std::string& machine, Attempt& attempt, base::Instant now);
    void end_observation(const std::string& machine, Attempt& attempt, base::Instant now);
    void dial_all(const std::string& machine, const envelope::DirectNotice& notice,
                  base::Instant now);
    void dial(DirectDial dial, base::Instant now);
    std::string why_failed(const std::string& machine, const Attempt& attempt) const;
    void back_off(Peer& peer, const std::string& why, base::Instant now);

    std::string self_;
    base::Random random_;
    Rendezvous* parent_ = nullptr;  // see for_streams()
    OwnAddresses own_;
    std::map<std::string, Peer> peers_;
    RateLimit dial_rate_;
    std::vector<Message> messages_;
    std::vector<DirectDial> dials_;
    Counters counters_;
};

}  // namespace jetway::router
