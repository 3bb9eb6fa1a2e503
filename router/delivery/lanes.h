// Lanes: keeps the order of a sender's messages while a flow gives some back, repeats them, or has
// lost its instance. Released messages wait here with those that follow them, and are bound anew.
//
// Promises: what waits for a route or a held destination is older than all that is parked in its lane.
// A lane waits for an instance only if it had unsettled messages when it missed one, and only for
// Availability::worker_timeout. Then its messages go on like new ones, or get their errors. A program
// without flows can't say that it closes, so it hears at once that an instance has ended.
#pragma once

#include <map>
#include <set>
#include <string>

#include "router/delivery/delivery_outlet.h"
#include "router/delivery/outflow.h"

namespace jetway::router {

// The message, as if it had just come from its sender. It is valid as long as `parked`.
Transit transit_of(const ParkedMessage& parked);
KeptMessage kept_of(const Transit& transit, base::Instant now);
ParkedMessage parked_of(const Outflow& flow, const SentMessages::Copy& copy);
// Gives a request its own copy, with the time that is left.
void shorten_timeout(ParkedMessage& call, base::Instant now);

class Lanes {
public:
    explicit Lanes(const DeliveryParts& parts) : of_(parts) {}

    Lane* find(std::string_view source, std::string_view destination) {
        return latest_ != nullptr && base::is_same_text(latest_->source, source) &&
                       base::is_same_text(latest_->destination, destination)
                   ? latest_
                   : look_up(source, destination);
    }
    Lane& find_or_add(std::string_view source, std::string_view destination);
    void erase_if_unused(Lane& lane);

    // True if no lane makes messages wait.
    bool is_clear() const { return stopped_.empty(); }
    bool is_stopped(const Lane& lane) const {
        return !stopped_.empty() && stopped_.contains({lane.source, lane.destination});
    }
    // True if a request would overtake messages that are about to go on.
    bool is_catching_up(std::string_view source, std::string_view destination);
    // How often a lane has gone on after a stop.
    std::uint64_t restarts() const { return restarts_; }
    // True if a connected program gets the message's error only as an envelope.
    bool has_living_sender(std::string_view source, const KeptMessage& message) const;
    // From now on, the lane's messages wait in it, until turn() finds that they may go on.
    void stop(Lane& lane, base::Instant now);
    // These two return true if they have taken the message: a new one, and one that finds no instance.
    bool park_behind(Transit& message, base::Instant now);
    bool park_for_successor(Transit& message, base::Instant now);
    // Takes messages that a flow has released.
    void put_back(Lane& lane, std::vector<ParkedMessage> messages, base::Instant now);

    // For a router that stops: refuses those that are wanted. The others stay for the next router.
    void refuse_if(const std::function<bool(const ParkedMessage&)>& is_wanted, base::Instant now);
    std::deque<ParkedMessage> take_parked(Lane& lane, base::Instant now);

    void hurry(base::Instant now) { due_ = stopped_.empty() ? due_ : now; }
    void turn(base::Instant now);
    base::Instant next_deadline() const { return due_; }
    std::size_t waiting() const { return waiting_; }
    std::size_t bytes() const { return bytes_; }

    template <typename Visit>
    void for_each(const Visit& visit) {
        for (auto& [key, lane] : lanes_) {
            visit(*lane);
        }
    }

    template <typename Visit>
    void for_each_stopped(const Visit& visit) const {
        for (const auto& [key, lane] : stopped_) {
            visit(std::as_const(*lane));
        }
    }

private:
    using Key = std::pair<std::string_view, std::string_view>;  // views into its lane
    enum class Step : std::uint8_t { done, waits, waits_for_room };

    Lane* look_up(std::string_view source, std::string_view destination);
    bool may_await_successor(const Lane& lane, const Transit& message, base::Instant now) const;
    void park(Lane& lane, Transit& message, base::Instant now);
    void insert(Lane& lane, std::vector<ParkedMessage> messages);
    ParkedMessage take_first(Lane& lane);
    bool is_closed_to(const Lane& lane, const Transit& message, const MachineEntry& machine,
                      base::Instant now) const;
    Step try_first(Lane& lane, base::Instant now);
    Step await_instance(Lane& lane, Transit& message, const Decision& decision, base::Instant now);
    void drain(Lane& lane, base::Instant now);

    DeliveryParts of_;
    std::map<Key, std::unique_ptr<Lane>> lanes_;
    std::map<Key, Lane*> stopped_;
    Lane* latest_ = nullptr;
    const Lane* draining_ = nullptr;
    std::uint64_t restarts_ = 0;
    std::size_t waiting_ = 0;
    std::size_t bytes_ = 0;
    base::Instant due_ = base::never;
};

}  // namespace jetway::router
