// ConfigWriter: puts a configuration of HAProxy together, and tells apart what needs a reload from
// what the admin socket can change.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "faces/ingress/server_choice.h"

namespace jetway::ingress {

// HAProxy's files and sockets.
struct Folder {
    static constexpr std::string_view map_name = "routes.map";            // as HAProxy knows it
    static constexpr std::string_view server_map_name = "servers.table";  // for server_choice.h

    std::string path;  // absolute

    std::string config() const { return path + "/haproxy.cfg"; }
    std::string map() const { return path + "/" + std::string(map_name); }
    std::string server_map() const { return path + "/" + std::string(server_map_name); }
    std::string lock() const { return path + "/lock"; }
    std::string server_state() const { return path + "/servers.state"; }  // health over a reload
    std::string admin() const { return path + "/admin.sock"; }
    std::string master() const { return path + "/master.sock"; }
    std::string self_test() const { return path + "/test.sock"; }
};

struct Server {
    std::string name;
    std::string address;       // IP:PORT, or unix@PATH; empty while a name has none
    std::uint32_t weight = 1;  // 1 to 256
    std::string options{};     // quoted already
    bool is_encrypted = false;
    bool is_static = false;           // it comes and goes only by a reload
    bool is_checked = false;          // by HAProxy
    std::uint16_t port = 0;           // of a static one
    bool follows_name = false;        // its IP address can change
    std::uint32_t id = 0;             // its place in the hash; ConfigWriter sets it
    std::string tls_name{};           // for SNI, from tls_name_of(); may be empty
    bool is_standby = false;          // it has no turn, and takes what the others can't
    std::uint32_t split_version = 0;  // the version whose share it serves; 0 without a split
    std::string local_service{};      // set for an instance on the machine of the ingress

    friend bool operator==(const Server&, const Server&) = default;
};

struct Backend {
    std::string name;
    std::vector<Server> servers;
};

struct HaproxyConfig {
    std::string text;
    // Another one for each text that needs a reload. HAProxy tells it as `proc.rules`.
    std::string name;
    std::vector<Backend> backends;
    std::vector<std::string> map{};  // lines, each with its newline
    std::vector<std::string> server_map{};
};

// Every backend has a twin with this prefix, which speaks HTTP/2 to the same servers.
constexpr std::string_view http2_prefix = "h2:";

// Keeps the characters that HAProxy allows in a name, and replaces the others.
std::string as_name(std::string_view text);
// A host name as TLS wants it, without a final dot. Empty if it has other characters than DNS allows.
std::string tls_name_of(std::string_view host);
// What follows the address of a server.
std::string server_options(const Server& server);

class ConfigWriter {
public:
    explicit ConfigWriter(Folder folder) : folder_(std::move(folder)) {}

    void add(std::string_view lines);
    // Adds the backend and its twin. Both have `settings`, and the first one also `own_settings`.
    // Without `choice`, the settings say how to balance.
    void add_backend(const std::string& name, std::string_view own_settings, std::string settings,
                     const std::optional<ChoiceRules>& choice, std::vector<Server> servers);
    HaproxyConfig finish() &&;

private:
    void add_servers(const std::string& backend, std::vector<Server> servers);

    Folder folder_;
    HaproxyConfig config_;
    std::string fixed_;  // the part of the text that needs a reload
};

}  // namespace jetway::ingress
