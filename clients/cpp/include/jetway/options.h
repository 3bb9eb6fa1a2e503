// Settings of a client and of its services.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "jetway/envelope.h"

namespace jetway {

struct Options {
    std::string token;       // for routers that ask for one. Empty: $JETWAY_TOKEN
    Duration timeout{5000};  // of calls that name no other

    // The client has a connection, at first and after each reconnect. What happened meanwhile is unknown, so
    // this is the place to ask for it.
    std::function<void(const std::string& address)> on_connect;
    // Something was refused that no call waits for, such as what send() sent.
    std::function<void(const JetwayError&)> on_error;
    // Gets all messages: 3 is an error, 4 a warning, 6 information, as in syslog. Without it, errors and
    // warnings go to stderr. It can be called on every thread that uses the client.
    std::function<void(int level, std::string_view message)> log;
    // How long run() goes on with its jobs after SIGTERM or SIGINT. Zero: until they are finished.
    Duration shutdown_timeout{};
    // Lets run() write the results and requests of quick handlers and callbacks together. That is
    // faster, but a crash can lose those of the last 2 ms.
    bool batch_writes = false;
};

// With this as its first argument, send() returns when the message is on the router's disk. The router
// then delivers it, however long that takes, unless it has waited for `expires`.
struct Durable {
    Duration expires{};
};
inline constexpr Durable durable{};

struct Serving {
    int concurrency = 1;  // how many requests the handler works on at the same time
    int weight = 1;       // a service with 2 gets twice as many requests as one with 1
    std::string version = {};
    std::vector<std::string> capabilities =
        {};  // such as `type=transform`; then `?type=transform` finds it
    // A weight of 1, and an empty version or list, give way to the values in the deployment file,
    // unless they are named here: `.own = {"weight"}`.
    std::vector<std::string> own = {};
};

}  // namespace jetway
