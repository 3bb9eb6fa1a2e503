// Uses the C++ client of 0.5.0 in ways that a new overload would break. It is compiled, and not run.
#include <jetway/client.h>
#include <jetway/subscription.h>

#include <functional>
#include <ostream>

struct Mine {};

namespace any_stream {
template <class Stream>
Mine operator<<(Stream&, const jetway::Value&);
Mine show(std::ostream& to, const jetway::Value& value) { return to << value; }
}  // namespace any_stream

namespace any_character {
template <class Char, class Traits>
Mine operator<<(std::basic_ostream<Char, Traits>&, const jetway::Value&);
Mine show(std::ostream& to, const jetway::Value& value) { return to << value; }
}  // namespace any_character

namespace constrained {
template <class T, std::enable_if_t<std::is_same_v<T, jetway::Value>, int> = 0>
Mine operator<<(std::ostream&, const T&);
Mine show(std::ostream& to, const jetway::Value& value) { return to << value; }
}  // namespace constrained

using jetway::Client;

auto addresses() {
    return std::tuple(&Client::cancel, &Client::stream, &Client::request_all, &Client::send, &Client::send_many,
                      &Client::publish, &Client::flush, &Client::subscribe, &Client::run, &Client::fd, &Client::process,
                      &Client::close, &Client::is_stopping, &Client::address, &jetway::Subscription::next,
                      &jetway::Subscription::dropped, &jetway::Subscription::close, &jetway::Subscription::is_closed,
                      &jetway::Stream::read, &jetway::Stream::write, &jetway::Stream::finish, &jetway::Stream::cancel);
}

using Subscribe = jetway::Subscription (Client::*)(const std::string&, const jetway::Subscribing&,
                                                   std::function<void(const jetway::TopicMessage&)>);

void watch(Client& client) {
    const Subscribe subscribe = &Client::subscribe;
    const auto all = (client.*subscribe)("temp/**", {}, {});
    const auto bound = std::bind(&Client::subscribe, &client, std::placeholders::_1, jetway::Subscribing{}, nullptr)("a");
    const auto latest = client.subscribe("temp/*", {.latest = true});
}
