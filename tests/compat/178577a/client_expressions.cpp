// Uses the C++ client in ways that depend on its exact declarations. It is compiled, and not run.
#include <jetway/client.h>

using namespace jetway;

using Callback = std::function<void(const Envelope&)>;
using Request = void (Client::*)(const std::string&, const Value&, Callback, Duration, const Headers&);

void ask(Client& client, const Callback& done, const Bytes& image) {
    const Request request = &Client::request;
    (client.*request)("resize", Value({1, image}), done, {}, {});
    client.request("resize", {{1, image}}, done, Duration(10), {{"user", "ada"}});
}
