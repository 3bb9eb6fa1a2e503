#include "faces/ingress/config_writer.h"

#include <algorithm>
#include <iterator>
#include <set>

#include "faces/ingress/quoting.h"
#include "router/services/candidate.h"

namespace jetway::ingress {

namespace {

// The id decides a server's place in the consistent hash, so it follows from the name alone.
// HAProxy multiplies it by 4096 in 32 bits.
void give_ids(std::vector<Server>& servers) {
    constexpr std::uint32_t ids = (1U << 20U) - 1;
    std::set<std::uint32_t> taken;
    for (Server& server : servers) {
        server.id = 1 + static_cast<std::uint32_t>(services::instance_id("id", server.name) % ids);
        while (!taken.insert(server.id).second) {
            ++server.id;
        }
    }
}

}  // namespace

std::string as_name(std::string_view text) {
    std::string name(text);
    const auto is_foreign = [](char c) {
        return !((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                 c == '.' || c == '-' || c == ':');
    };
    std::ranges::replace_if(name, is_foreign, '_');
    return name;
}

std::string tls_name_of(std::string_view host) {
    host.remove_suffix(host.ends_with('.') ? 1 : 0);
    return as_name(host) == host ? std::string(host) : std::string();
}

std::string server_options(const Server& server) {
    return " id " + std::to_string(server.id) + " weight " + std::to_string(server.weight) +
           sni_option(server) + server.options;
}

void ConfigWriter::add(std::string_view lines) {
    config_.text += lines;
    fixed_ += lines;
}

void ConfigWriter::add_backend(const std::string& name, std::string_view own_settings,
                               std::string settings, const std::optional<ChoiceRules>& choice,
                               std::vector<Server> servers) {
    give_ids(servers);
    if (choice) {
        ServerChoice made = server_choice(name, *choice, servers);
        settings += made.settings;
        std::ranges::move(made.map, std::back_inserter(config_.server_map));
    }
    std::vector<Server> twins = servers;
    for (Server& twin : twins) {
        twin.options += twin.is_encrypted ? " alpn h2" : " proto h2";
        twin.options += twin.is_checked ? " track " + name + "/" + twin.name : "";
    }
    for (Server& server : servers) {
        server.options +=
            server.is_checked ? " check inter 2s fastinter 500ms downinter 1s fall 2 rise 1" : "";
    }
    add("\nbackend " + name + " from endpoints\n");
    add(own_settings);
    add(settings);
    add_servers(name, std::move(servers));
    const std::string twin_name = std::string(http2_prefix) + name;
    add("\nbackend " + twin_name + " from endpoints\n");
    add(settings);
    add_servers(twin_name, std::move(twins));
}

void ConfigWriter::add_servers(const std::string& backend, std::vector<Server> servers) {
    for (const Server& server : servers) {
        const std::string options = server_options(server);
        config_.text += "    server " + server.name + " ";
        config_.text += quote(server.address.empty() ? "127.0.0.1:" + std::to_string(server.port)
                                                     : server.address);
        config_.text += options + (server.address.empty() ? " disabled\n" : "\n");
        fixed_ += server.is_static ? server.name + options : "";
    }
    config_.backends.push_back({backend, std::move(servers)});
}

HaproxyConfig ConfigWriter::finish() && {
    if (!config_.server_map.empty()) {
        config_.server_map.emplace_back("forbidden _\n");  // LocalAccess sets it
        ServerChoice test = self_test(folder_.self_test());
        add(test.settings);
        std::ranges::move(test.map, std::back_inserter(config_.server_map));
    }
    const std::string global = "global\n    default-path origin " + quote(folder_.path) +
                               "\n    stats socket " + quote(folder_.admin()) +
                               " mode 600 level admin\n"
                               "    fd-hard-limit 50000\n"
                               "    tune.bufsize 32768\n"
                               "    tune.http.maxhdr 256\n" +
                               std::string(choice_globals());
    config_.name = "rules-" + std::to_string(services::instance_id(global, fixed_));
    config_.text.insert(0, "# Jetway writes this file, and replaces it when the rules change.\n" +
                               global + "    set-var proc.rules str(" + config_.name + ")\n");
    return std::move(config_);
}

}  // namespace jetway::ingress
