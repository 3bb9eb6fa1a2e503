// Chooses the server of each try so that a retry doesn't return to a server that has failed.
//
// HAProxy itself avoids only the server of the previous try, whatever its algorithm. But it computes
// the key of `balance hash` anew for each try, so a backend can steer its retries:
//
//     try 1    the session key, or else the server whose turn it is
//     try 2    HAProxy's own choice, which spreads the requests of a failing server
//     try 3…   a key that hashes to the next server that is up and has not been tried
//
// The servers are described in a map, so that they can change without a reload.
//
// HAProxy doesn't document where a server is on its hash ring, and its releases differ. So the map
// has keys for each known layout, and a self-test finds the one that works. If none does, a retry
// still avoids the previous server.
#pragma once

#include <array>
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

// The option `sni` of a server. Before HAProxy 3.0, it also records each try.
std::string sni_option(const Server& server);

// The server option that records each try from HAProxy 3.0 on. It names all connections alike.
constexpr std::string_view pool_name_option = " pool-conn-name srv_id,set-var(txn.server)";

// Lines of the section `global`. `proc.features` has `pool-conn-name` if HAProxy knows that option.
std::string_view choice_globals();

// The known layouts of the ring.
constexpr std::array<std::string_view, 2> ring_layouts = {"2", "3"};
// The line of the map that selects one.
std::string ring_entry(std::string_view layout);

// Sections in which HAProxy retries a request at servers that all lead back to its own `socket`.
// A process that has served the request has `tested` in `proc.steering`.
ServerChoice self_test(const std::string& socket);
std::string self_test_request(std::string_view layout);
// True if the request has tried each server before it tried any of them again.
bool has_passed_self_test(std::string_view response);

}  // namespace jetway::ingress
