// Chooses the server of each try so that a retry doesn't return to a server that has failed.
//
// HAProxy itself avoids only the server of the previous try, whatever its algorithm. But it computes
// the key of `balance hash` anew for each try, so a backend can steer its retries:
//
//     try 1    the session key, or else the server whose turn it is
//     try 2    HAProxy's own choice, which spreads the requests of a failing server
//     try 3…   a key that hashes to the next server that is up and has not been tried
//
// The servers are described in a map, so that they can change without a reload. If a release of
// HAProxy places servers differently in its hash, a retry still avoids the previous server.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace jetway::ingress {

struct Server;

struct ChoiceRules {
    // For requests without a session key.
    enum class Order : std::uint8_t { any, in_turn, at_random, least_loaded };

    std::string session_key{};  // a sample expression; may be empty
    Order order = Order::any;
    std::uint32_t server_requests_max = 0;  // 0: any number
};

struct ServerChoice {
    std::string settings;          // lines of the backend
    std::vector<std::string> map;  // lines, each with its newline
};

// The servers have their ids, and the static ones come first.
ServerChoice server_choice(std::string_view backend, const ChoiceRules& rules,
                           const std::vector<Server>& servers);

// The option `sni` of a server. It also records each try: no other expression is evaluated then.
std::string sni_option(const Server& server);

// Lines of the section `global`.
std::string_view choice_globals();

}  // namespace jetway::ingress
