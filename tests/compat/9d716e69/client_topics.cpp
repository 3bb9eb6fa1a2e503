// Names the types of topics with the two headers of 0.5.0. It is compiled, and not run.
#include <jetway/client.h>
#include <jetway/subscription.h>

using namespace jetway;

double watch(Client& client) {
    client.publish("temp/kitchen", 21.5);
    client.flush();
    const Subscription all = client.subscribe("temp/**", {}, [](const TopicMessage&) {});
    Subscription latest = client.subscribe("temp/*", Subscribing{true, false, 2});
    const std::optional<TopicMessage> message = latest.next(Duration(100));
    return message && !message->gone ? message->data.as<double>() : 0;
}
