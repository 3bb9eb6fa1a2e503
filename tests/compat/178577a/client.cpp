// Uses the C++ client, and prints what comes of it.
#include <jetway/client.h>
#include <poll.h>

#include <iostream>

using namespace jetway;

int main() try {
    Client service;
    service.serve("adder", [](const Envelope& asked) {
        return asked.data[0].as<int>() + asked.data[1].as<int>();
    });
    service.serve(
        "shop",
        [](const Envelope&, const Answer& answer) { answer(JetwayError("no-stock", "sold out")); },
        {4});
    std::thread running([&] { service.run(); });

    Client client;
    client.send("adder", std::vector<int>{1, 2});
    std::cout << client.request("adder", Value::Array{40, 2}).data.as<int>() << '\n';
    std::string code;
    client.request("shop", Value::Map{{"item", "tea"}}, [&](const Envelope& answer) {
        code = answer.error ? answer.error->code : "none";
    });
    for (pollfd due{client.fd(), POLLIN, 0}; code.empty() && ::poll(&due, 1, -1) == 1;) {
        client.process();
    }
    std::cout << code << '\n';
    try {
        client.request("nobody");
    } catch (const JetwayError& error) {
        std::cout << error.code << '\n';
    }
    service.close();
    running.join();
} catch (const std::exception& error) {
    std::cerr << error.what() << '\n';
    return 1;
}
