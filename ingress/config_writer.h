// ConfigWriter: puts a configuration of HAProxy together, and tells apart what needs a reload from
// what the admin socket can change.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace jetway::ingress {

// HAProxy's files and sockets.
struct Folder {
    static constexpr std::string_view map_name = "routes.map";  // as HAProxy knows it

    std::string path;  // absolute

    std::string config() const { return path + "/haproxy.cfg"; }
    std::string map() const { return path + "/" + std::string(map_name); }
    std::string server_state() const { return path + "/servers.state"; }  // health over a reload
    std::string admin() const { return path + "/admin.sock"; }
    std::string master() const { return path + "/master.sock"; }
};

struct Server {
    std::string name;
    std::string address;       // IP:PORT, or unix@PATH; empty while a name has none
    std::uint32_t weight = 1;  // 1 to 256
    std::string options{};     // quoted already
    bool is_encrypted = false;
    bool is_static = false;     // HAProxy checks it, and it comes and goes only by a reload
    std::uint16_t port = 0;     // of a static one
    bool follows_name = false;  // its IP address can change
    std::uint32_t id = 0;       // its place in the hash; ConfigWriter sets it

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
};

// Every backend has a twin with this prefix, which speaks HTTP/2 to the same servers.
constexpr std::string_view http2_prefix = "h2:";

// Keeps the characters that HAProxy allows in a name, and replaces the others.
std::string as_name(std::string_view text);
// What follows the address of a server.
std::string server_options(const Server& server);

class ConfigWriter {
public:
    explicit ConfigWriter(Folder folder) : folder_(std::move(folder)) {}

    void add(std::string_view lines);
    // Adds the backend and its twin. Both have `settings`, and the first one also `own_settings`.
    void add_backend(const std::string& name, std::string_view own_settings,
                     std::string_view settings, std::vector<Server> servers);
    HaproxyConfig finish() &&;

private:
    void add_servers(const std::string& backend, std::vector<Server> servers);

    Folder folder_;
    HaproxyConfig config_;
    std::string fixed_;  // the part of the text that needs a reload
};

}  // namespace jetway::ingress
