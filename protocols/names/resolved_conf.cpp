#include "protocols/names/resolved_conf.h"

#include <algorithm>
#include <optional>
#include <sstream>
#include <string>
#include <utility>

#include "base/plain_text.h"
#include "base/spelling.h"

namespace jetway::names {

namespace {

// Reads ADDRESS[:PORT][%INTERFACE][#NAME]. An IPv6 address has brackets if it has a port.
std::optional<base::Address> parse_resolved_server(std::string word) {
    std::erase(word, '"');
    word = word.substr(0, word.find('#'));
    std::string place = word.substr(0, word.find('%'));
    const std::string zone = word.substr(place.size());
    if (!place.starts_with('[') && std::ranges::count(place, ':') > 1) {
        place = "[" + place + "]";
    }
    if (place.ends_with(']') || place.find(':') == std::string::npos) {
        place += ":53";
    }
    base::Result<base::Address> server = base::parse_address(place);
    if (!server) {
        return std::nullopt;
    }
    if (server->host.starts_with("fe80:")) {
        server->host += zone;
    }
    return *server;
}

}  // namespace

void ResolvedConf::read(std::string_view text) {
    std::istringstream lines(base::trimmed_text(text));
    std::string section;
    std::string continued;
    for (std::string line; std::getline(lines, line);) {
        if (line.starts_with('#') || line.starts_with(';')) {
            continue;
        }
        if (line.ends_with('\\')) {
            continued.append(line).back() = ' ';
            continue;
        }
        line.insert(0, std::exchange(continued, {}));
        section = line.starts_with('[') ? line : section;
        const std::size_t equals = line.find('=');
        if (section != "[Resolve]" || equals == std::string::npos) {
            continue;
        }
        const std::string key = base::trimmed_text(line.substr(0, equals));
        const std::string value = base::trimmed_text(line.substr(equals + 1));
        if (key == "DNSOverTLS") {
            uses_tls = !value.empty() && value != "0" && base::parse_bool(value).value_or(true);
        } else if (key == "DNS" || key == "FallbackDNS") {
            std::vector<base::Address>& list = key == "DNS" ? servers : fallback;
            if (value.empty()) {
                list.clear();
            }
            std::istringstream words(value);
            for (std::string word; words >> word;) {
                if (const std::optional<base::Address> server = parse_resolved_server(word)) {
                    list.push_back(*server);
                }
            }
        }
    }
}

bool ResolvedConf::has_only_fallback(const std::vector<std::string>& in_use) const {
    return servers.empty() && !fallback.empty() &&
           std::ranges::all_of(in_use, [this](const std::string& host) {
               return std::ranges::count(fallback, host, &base::Address::host) > 0;
           });
}

}  // namespace jetway::names
