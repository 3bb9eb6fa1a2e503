#include "runtime/daemon/dns/resolved_upstream.h"

#include <algorithm>
#include <filesystem>
#include <map>

#include "runtime/io/files/file.h"

namespace jetway::daemon {

namespace {

void read_resolved_file(const std::string& path, names::ResolvedConf& conf) {
    constexpr std::size_t file_bytes_max = std::size_t{64} << 10U;
    if (const base::Result<std::string> text = io::read_regular_file(path, file_bytes_max)) {
        conf.read(*text);
    }
}

// The main file, and then the drop-ins by name. Of two files with one name, the first folder wins.
std::vector<std::string> resolved_files(const std::string& root) {
    std::map<std::string, std::string> by_name;
    for (const char* folder : {"/etc", "/run", "/usr/local/lib", "/usr/lib"}) {
        const std::string main_file = root + folder + "/systemd/resolved.conf";
        if (!io::is_missing(main_file)) {
            by_name.emplace("", main_file);
        }
        std::error_code failed;
        for (std::filesystem::directory_iterator entry(main_file + ".d", failed), end;
             !failed && entry != end; entry.increment(failed)) {
            if (entry->path().extension() == ".conf") {
                by_name.emplace(entry->path().filename(), entry->path());
            }
        }
    }
    std::vector<std::string> files;
    files.reserve(by_name.size());
    for (const auto& [name, path] : by_name) {
        files.push_back(path);
    }
    return files;
}

std::vector<io::Endpoint> hidden_servers(const config::NamesConfig& names) {
    names::ResolvedConf ours;
    read_resolved_file(resolved_last_drop_in, ours);
    std::vector<io::Endpoint> servers;
    if (ours.servers == std::vector{local_dns_address(names)}) {
        const names::ResolvedConf theirs = read_resolved_conf(names, "");
        for (const base::Address& server : theirs.servers) {
            const io::Endpoint at = io::Endpoint::tcp(server.host, server.port);
            if (!theirs.uses_tls && !io::numeric_addresses(at).empty()) {
                servers.push_back(at);
            }
        }
    }
    return servers;
}

}  // namespace

base::Address local_dns_address(const config::NamesConfig& names) {
    const base::Address& first = names.listen.front();
    return {.host = !base::is_wildcard_host(first.host) ? first.host
                    : first.host == "0.0.0.0"           ? "127.0.0.1"
                                                        : "::1",
            .port = first.port};
}

names::ResolvedConf read_resolved_conf(const config::NamesConfig& names, const std::string& root) {
    names::ResolvedConf conf;
    for (const std::string& file : resolved_files(root)) {
        if (file != root + resolved_drop_in && file != root + resolved_last_drop_in) {
            read_resolved_file(file, conf);
        }
    }
    std::erase_if(conf.servers, [router = local_dns_address(names)](const base::Address& server) {
        return server == router || server.host == "127.0.0.53" || server.host == "127.0.0.54";
    });
    return conf;
}

void ResolvedUpstream::update(const config::NamesConfig& names, DnsForwarder& forwarder,
                              base::Instant now) {
    if (!names.upstream.empty() || names.listen.empty()) {
        return;
    }
    if (now >= next_read_) {
        next_read_ = now + std::chrono::seconds(1);
        if (std::vector<io::Endpoint> servers = hidden_servers(names); servers != servers_) {
            servers_ = std::move(servers);
            forwarder.set_servers(servers_);
        }
    }
    if (!forwarder.has_servers() && !servers_.empty()) {  // after a reload
        forwarder.set_servers(servers_);
    }
}

}  // namespace jetway::daemon
