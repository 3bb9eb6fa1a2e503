// Service: a program attached to a simulated router. It sends envelopes to other services, receives
// envelopes, and may answer them.
// Ledger: what happened to every envelope.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/world.h"

namespace jetway::sim {

// Every envelope has a number, in its `data` and its `id`.
class Ledger {
public:
    struct Entry {
        std::string destination;
        base::Instant at;
        std::uint32_t delivered = 0;
        std::uint32_t unmarked = 0;  // deliveries without POSSIBLE_DUPLICATE
        std::uint32_t refused = 0;
        std::uint32_t answered = 0;
        std::uint32_t unmarked_answers = 0;
        std::uint32_t answers_refused = 0;
        bool everywhere = false;  // sent to `@*`: may be delivered any number of times
        bool must_arrive = false;
        base::Error refusal{};  // the last one
    };

    // No fault explains a refusal of the envelopes that are sent from now on.
    void expect_delivery() { expects_delivery_ = true; }
    std::uint64_t sent(const std::string& destination, base::Instant now);
    void delivered(std::uint64_t number, bool possible_duplicate);
    void refused(std::uint64_t number, const std::string& code, const std::string& why = {});
    void answered(std::uint64_t number, bool possible_duplicate);
    void answer_refused(std::uint64_t number, const std::string& code);

    const std::map<std::uint64_t, Entry>& entries() const { return entries_; }
    const std::map<std::string, std::uint64_t>& codes() const { return codes_; }
    // Envelopes sent since then that were neither delivered nor refused.
    std::vector<std::uint64_t> unanswered(base::Instant since) const;
    // Envelopes that were delivered, and got neither an answer nor an error.
    std::vector<std::uint64_t> without_answer(base::Instant since) const;
    // The next three say what was wrong, or are empty.
    // An envelope got more answers than it had deliveries, and they weren't marked as possible
    // duplicates.
    const std::string& answered_twice() const { return answered_twice_; }
    // An envelope was delivered twice, and not marked as a possible duplicate.
    const std::string& repeated() const { return repeated_; }
    // An envelope was delivered and refused. That is allowed when a link died before it could
    // acknowledge the envelope.
    const std::string& contradicted() const { return contradicted_; }

    std::uint64_t answers() const { return answers_; }

private:
    std::map<std::uint64_t, Entry> entries_;
    std::map<std::string, std::uint64_t> codes_;
    std::string repeated_;
    std::string contradicted_;
    std::string answered_twice_;
    std::uint64_t answers_ = 0;
    bool expects_delivery_ = false;
};

// The number of an envelope. It is 0 for answers, and for frames without a number.
std::uint64_t number_of(const envelope::Frame& frame);

class Service final : public Actor {
public:
    Service(HostId host, std::vector<std::string> names, Ledger& ledger, bool answers = false)
        : host_(host), names_(std::move(names)), ledger_(ledger), answers_(answers) {}

    // Connects and sends HELLO. If the router is down or goes down later, it connects again by
    // itself.
    void attach(World& world);
    // Disconnects, until the next attach().
    void detach(World& world);
    void send_to(World& world, const std::string& destination);

    // For how many destinations it has got a HOLD and no RESUME yet.
    std::size_t holding() const;
    bool attached() const { return connection != 0; }
    HostId host() const { return host_; }
    const std::vector<std::string>& names() const { return names_; }

    void on_bytes(World& world, base::ByteView bytes) override;
    void on_closed(World& world) override;

private:
    void reconnect(World& world);

    HostId host_;
    std::vector<std::string> names_;
    Ledger& ledger_;
    envelope::FrameReader reader_{64U << 20U};
    // An envelope that waits for a RESUME: the one with this number, or the answer to it.
    struct HeldEnvelope {
        std::uint64_t number = 0;
        bool answer = false;
    };
    void send_or_hold(World& world, const HeldEnvelope& what, const std::string& destination);
    void send(World& world, const HeldEnvelope& what, const std::string& destination);
    void on_envelope(World& world, const envelope::Frame& frame);
    void drop_held();
    void on_hold(World& world, const envelope::Frame& frame);

    bool wanted_ = false;
    bool answers_;
    std::map<std::string, std::vector<HeldEnvelope>, std::less<>> held_;  // by destination
};

}  // namespace jetway::sim
