// Has names of its own that later releases use for topics. It is compiled, and not run.
#include <jetway/client.h>

using namespace jetway;

enum class Subscribing { no, yes };

struct Subscription {
    std::string plan;
};

struct TopicMessage {
    std::string text;
};

class Billing : public Client {
public:
    Subscription subscribe(Subscribing) { return {request("plans").data.as<std::string>()}; }
    void publish(const TopicMessage& message) { send("news", message.text); }
    bool flush = false;
};

void renew(Billing& billing) { billing.publish(TopicMessage{billing.subscribe(Subscribing::yes).plan}); }

// The library's topics work beside these names.
#if __has_include(<jetway/subscription.h>)
void watch(Client& client) {
    for (const auto& message : client.subscribe("temp/*", {.latest = true})) {
        client.publish("seen", message.data);
    }
    const auto kept = client.subscribe("temp/*", {}, [](const auto& message) { (void)message.gone; });
}
#endif
