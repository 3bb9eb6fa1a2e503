// TopicLoad: publishers and subscribers of an open and a protected name. They come and go, and some
// subscribers are slow or frozen.
//
// Under all faults it checks order, `missed`, access and the sums of the queues. Once the mesh has
// healed, subscribers must have the final values and get new messages. In the end, nothing of them
// may be left in any router.
#pragma once

#include <deque>

#include "sim/workloads/workload.h"
#include "sim/world/topic_client.h"

namespace jetway::sim {

class TopicLoad final : public Workload {
public:
    // Call it before the routers start.
    TopicLoad(Stage& stage, std::uint64_t seed);

    void begin(const Period& period) override;
    void review() override;
    void finish() override;

private:
    using Message = TopicClient::Message;
    struct Publisher {
        Publisher(World& world, HostId host) : client(world, host) {}

        TopicClient client;
        std::string name;
        std::uint64_t left_after = 0;     // the sequence of its last message before it left
        std::vector<std::string> topics;  // no other publisher of its machine has them
    };
    struct Subscriber {
        Subscriber(World& world, HostId host) : client(world, host) {}

        TopicClient client;
        TopicClient::Subscription wanted;
        base::Instant since{};
        bool was_frozen = false;
        std::map<const Publisher*, std::uint64_t> sequences;  // of the last message of each
        std::map<TopicClient::Key, std::uint64_t> epochs;     // its own, when each key last came
    };

    void subscribe(Subscriber& subscriber);
    void publish_burst(Publisher& publisher);
    void disturb(base::Instant until);
    void on_message(Subscriber& subscriber, const Message& message);
    void check_routers();
    // Runs the world until `why_not` returns an empty text, and fails if that takes too long.
    void await(const std::function<std::string()>& why_not);
    std::string describe(const Subscriber& subscriber) const;

    // These say what is wrong, or return an empty text.
    std::string wrong_with_order(Subscriber& subscriber, const Publisher& publisher,
                                 const Message& message) const;
    std::string why_stale(bool only_latest) const;
    std::string why_stale(const Subscriber& subscriber, const Publisher& publisher) const;
    std::string leftover(bool of_publishers) const;

    Stage& stage_;
    World& world_;
    base::Random random_;
    bool has_little_memory_;
    std::deque<Publisher> publishers_;
    std::deque<Subscriber> subscribers_;
};

}  // namespace jetway::sim
