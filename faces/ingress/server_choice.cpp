#include "faces/ingress/server_choice.h"

#include <algorithm>
#include <array>
#include <numeric>
#include <utility>

#include "faces/ingress/config_writer.h"
#include "faces/ingress/quoting.h"
#include "router/services/candidate.h"

namespace jetway::ingress {

namespace {

// A set of servers is a bit mask, which must fit twice into a positive 64-bit integer. Further
// servers share the bits of the first ones.
constexpr std::size_t mask_bits = 31;
constexpr std::uint64_t full_mask = (std::uint64_t{1} << mask_bits) - 1;
constexpr std::uint64_t turns_max = 4'096;
constexpr int compared_servers_max = 16;
constexpr std::uint32_t self_test_servers = 8;

// One backend's entries in the map. Each key is `VALUE@TABLE-BACKEND`.
class Tables {
public:
    explicit Tables(std::string_view backend)
        : id_(std::to_string(services::instance_id("choice", backend))) {}

    const std::string& id() const { return id_; }
    void add(const std::string& table, const std::string& key, const std::string& value) {
        lines_.push_back(key + "@" + table + "-" + id_ + " " + value + "\n");
    }
    // Converters that look the sample up. Without `fallback`, a missing entry ends the expression.
    std::string look_up(const std::string& table, const std::string& fallback = {}) const {
        return ",concat(@" + table + "-" + id_ + "),map(" + std::string(Folder::server_map_name) +
               (fallback.empty() ? "" : "," + fallback) + ")";
    }
    std::vector<std::string> take() { return std::move(lines_); }

private:
    std::string id_;
    std::vector<std::string> lines_;
};

std::string set_var(const std::string& name, const std::string& expression) {
    return "    http-request set-var(" + name + ") " + expression + "\n";
}

// Bob Jenkins's integer hash and a final factor, as layout 3 applies them to a server's id.
std::uint32_t mix(std::uint32_t value) {
    value = (value + 0x7ed55d16U) + (value << 12U);
    value = (value ^ 0xc761c23cU) ^ (value >> 19U);
    value = (value + 0x165667b1U) + (value << 5U);
    value = (value + 0xd3a2646cU) ^ (value << 9U);
    value = (value + 0xfd7046c5U) + (value << 3U);
    value = (value ^ 0xb55a4f09U) ^ (value >> 16U);
    return value * 3'221'225'473U;
}

// A text with this sdbm hash, in base64. sdbm reads the bytes as digits to the base 65599. This tries
// values for the first three until the last three can make up the rest, which takes about 500 tries.
std::string text_with_hash(std::uint32_t hash) {
    constexpr std::uint32_t base = 65'599;
    constexpr std::uint32_t square = base * base;
    for (std::uint32_t start = 0;; ++start) {
        std::array<std::uint32_t, 6> bytes{start >> 16U, (start >> 8U) & 0xffU, start & 0xffU};
        const std::uint32_t rest =
            hash - (bytes[0] * square + bytes[1] * base + bytes[2]) * square * base;
        bytes[3] = rest / square;
        bytes[4] = rest % square / base;
        bytes[5] = rest % square % base;
        if (bytes[3] <= 0xffU && bytes[5] <= 0xffU) {
            constexpr std::string_view digits =
                "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
            std::uint64_t bits = 0;
            for (const std::uint32_t byte : bytes) {
                bits = bits << 8U | byte;
            }
            std::string text;
            for (unsigned left = 48; left > 0; left -= 6) {
                text += digits[(bits >> (left - 6)) & 63U];
            }
            return text;
        }
    }
}

// The hash key of a try. txn.session has the session key in base64, or `-`, which can't be decoded.
// Without a key, HAProxy takes any server that has room.
std::string hash_key(const Tables& tables) {
    const std::string full = std::to_string(full_mask);
    // Adds the previous server to the set of those that were tried.
    return "var(txn.server,0)" + tables.look_up("bit", "0") +
           ",set-var(txn.bit),or(txn.tried),set-var(txn.tried)"
           // Before the third try, the result will be 0.
           ",xor(txn.bit),bool,set-var(txn.steers),mul(txn.tried)"
           // Takes the servers that are left, rotated so that the previous one is at bit 0.
           ",or(txn.absent),xor(" +
           full + "),mul(" + std::to_string(full_mask + 2) +
           "),div(txn.bit),set-var(txn.left)"
           // Keeps the lowest bit, and rotates it back.
           ",neg,and(txn.left),mul(txn.bit),mod(" +
           full + "),mul(txn.steers),concat(-,txn.ring)" + tables.look_up("key", "|") +
           ",concat(|,txn.session),word(1,|),b64dec";
}

std::string retry_steering(Tables& tables, const std::vector<Server>& servers) {
    std::string text =
        set_var("txn.tried", "int(0)") +
        set_var("txn.ring", "str(ring),map(" + std::string(Folder::server_map_name) + ",2)") +
        set_var("txn.absent", "str(all)" + tables.look_up("absent", "0"));
    std::uint64_t absent = full_mask;
    for (std::size_t i = 0; i < servers.size(); ++i) {
        const Server& server = servers[i];
        const std::uint64_t mask = std::uint64_t{1} << (i % mask_bits);
        const std::string bit = std::to_string(mask);
        tables.add("bit", std::to_string(server.id), bit);
        if (i >= mask_bits) {
            continue;
        }
        absent &= ~mask;
        // These keys hit the server's first point on the ring.
        tables.add("key", bit + "-2", text_with_hash(server.id * 4'096));
        tables.add("key", bit + "-3", text_with_hash(mix(server.id)));
        if (server.is_static) {
            text += set_var("txn.absent", "var(txn.absent),or(" + bit + ") unless { srv_is_up(" +
                                              server.name + ") }");
        }
    }
    tables.add("absent", "all", std::to_string(absent));
    return text;
}

// One round, in which the turns of each server are evenly spaced. Empty if it would be too long.
std::vector<const Server*> round_of(const std::vector<Server>& servers) {
    std::uint32_t divisor = 0;
    for (const Server& server : servers) {
        divisor = std::gcd(divisor, server.is_standby ? 0 : server.weight);
    }
    std::vector<std::pair<double, const Server*>> turns;
    for (const Server& server : servers) {
        const std::uint32_t count = server.is_standby || divisor == 0 ? 0 : server.weight / divisor;
        for (std::uint32_t turn = 0; turn < count; ++turn) {
            turns.emplace_back((turn + 0.5) / count, &server);
        }
        if (turns.size() > turns_max) {
            return {};
        }
    }
    std::ranges::sort(turns);
    std::vector<const Server*> round;
    round.reserve(turns.size());
    for (const auto& [place, server] : turns) {
        round.push_back(server);
    }
    return round;
}

// Replaces txn.first by a server of the same version that has fewer requests.
std::string least_loaded(Tables& tables, const std::vector<Server>& servers) {
    for (std::size_t i = 0; i < servers.size(); ++i) {
        std::size_t next = (i + 1) % servers.size();
        while (servers[next].split_version != servers[i].split_version) {
            next = (next + 1) % servers.size();
        }
        tables.add("next", servers[i].name, servers[next].name);
    }
    const std::string key = ",concat(" + tables.id() + "),xxh32";
    const std::string load = key + ",table_conn_cur(loads)";
    const std::string comparison =
        set_var("txn.other", "var(txn.other)" + tables.look_up("next")) +
        set_var("txn.load", "var(txn.first)" + load) +
        set_var("txn.first", "var(txn.other) if { var(txn.other)" + load + ",sub(txn.load) lt 0 }");
    std::string text = set_var("txn.other", "var(txn.first)");
    for (int compared = 1; compared < compared_servers_max; ++compared) {
        text += comparison;
    }
    return text + "    http-request track-sc0 var(txn.first)" + key + " table loads\n";
}

// The counter of turns needs a HAProxy with one thread.
std::string first_try(Tables& tables, const ChoiceRules& rules,
                      const std::vector<Server>& servers) {
    using Order = ChoiceRules::Order;
    const std::vector<const Server*> round = round_of(servers);
    for (std::size_t turn = 0; turn < round.size(); ++turn) {
        tables.add("turn", std::to_string(turn), round[turn]->name);
    }
    tables.add("turns", "all", std::to_string(round.size()));
    const std::string counter = "proc.turn_" + tables.id();
    const std::string if_keyless = " if { var(txn.session) -m str -- - }";
    const std::string turn = rules.order == Order::at_random ? "rand" : "var(" + counter + ")";
    std::string text =
        set_var(counter, "var(" + counter + ",-1),add(1)" + if_keyless) +
        set_var("txn.turns", "str(all)" + tables.look_up("turns")) +
        set_var("txn.first", turn + ",mod(txn.turns)" + tables.look_up("turn") + if_keyless);
    text += rules.order == Order::least_loaded ? least_loaded(tables, servers) : "";
    const std::string use = "    use-server %[var(txn.first)] if { var(txn.first) -m found }";
    if (rules.server_requests_max == 0) {
        return text + set_var("txn.session", "rand,base64" + if_keyless) + use + "\n";
    }
    // If a server could be full, HAProxy looks for one that has room. Its very first search gives
    // up after one server, so the first request, which finds them all idle, makes that one.
    return text + use + " { be_conn le " + std::to_string(rules.server_requests_max) + " } { var(" +
           counter + ") -m int gt 0 }\n";
}

}  // namespace

ServerChoice server_choice(std::string_view backend, const ChoiceRules& rules,
                           const std::vector<Server>& servers) {
    Tables tables(backend);
    std::string text = "    balance hash " + hash_key(tables) +
                       "\n    hash-type consistent sdbm avalanche\n" +
                       set_var("txn.session", "str(-)");
    if (!rules.session_key.empty()) {
        text += set_var("txn.session", rules.session_key + ",base64");
    }
    text += retry_steering(tables, servers);
    if (rules.order != ChoiceRules::Order::any) {
        text += first_try(tables, rules, servers);
    }
    return {.settings = std::move(text), .map = tables.take()};
}

// Adding a variable that isn't set leaves no value, so that no SNI is sent.
std::string sni_option(const Server& server) {
    const std::string& name = server.tls_name;
    return " sni srv_id,set-var(txn.server)," +
           (name.empty() ? "add(txn.unset)" : "iif(" + name + "," + name + ")");
}

std::string_view choice_globals() {
    return R"(    .if version_atleast(3.0)
    set-var proc.features str(pool-conn-name)
    .endif
)";
}

std::string ring_entry(std::string_view layout) {
    return "ring " + std::string(layout) + "\n";
}

// The status is one that no monitoring takes for a failure of a server.
ServerChoice self_test(const std::string& socket) {
    const std::string address = quote("unix@" + socket);
    std::vector<Server> servers;
    std::string lines;
    for (std::uint32_t id = 1; id <= self_test_servers; ++id) {
        servers.push_back({.name = "try" + std::to_string(id), .address = address, .id = id});
        lines += "    server " + servers.back().name + " " + address +
                 server_options(servers.back()) + "\n";
    }
    ServerChoice test = server_choice("self-test", {.session_key = "path"}, servers);
    test.settings = "\nfrontend self-test-entry from usual\n    bind " + address + R"( mode 600
    http-request return status 404 if { path /try }
    default_backend self-test

backend self-test from endpoints
    option http-server-close
    timeout server 2s
    retry-on 404
    retries )" + std::to_string(self_test_servers) +
                    "\n" + test.settings +
                    R"(    http-request set-var(txn.ring) path,ltrim(/)
    http-request set-var(proc.steering) str(tested)
    http-request set-path /try
    http-response set-header X-Result tried=%[var(txn.tried)]
)" + lines;
    return test;
}

std::string self_test_request(std::string_view layout) {
    return "GET /" + std::string(layout) + " HTTP/1.0\r\n\r\n";
}

bool has_passed_self_test(std::string_view response) {
    return response.find("tried=" + std::to_string((1U << self_test_servers) - 1)) !=
           std::string_view::npos;
}

}  // namespace jetway::ingress
