// The types of settings. values() describes them in the reference, text() writes one as the file
// has it, and read() reads one. Only for settings.cpp.
#pragma once

#include <algorithm>
#include <charconv>
#include <cmath>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ipv4.h"
#include "base/listen_address.h"
#include "base/spelling.h"
#include "base/units.h"
#include "base/words.h"
#include "config/machine.h"
#include "config/settings.h"
#include "config/trusted_networks.h"
#include "envelope/address.h"
#include "protocols/http/proxy.h"

namespace jetway::config {

struct Count {
    std::uint64_t min;
    std::uint64_t max;

    std::string values() const { return std::to_string(min) + " to " + std::to_string(max); }
    static std::string text(std::uint64_t value) { return std::to_string(value); }
    auto read(const Section& section, std::string_view name) const {
        return section.read_count(name, {min, max});
    }
};

struct Size {
    std::uint64_t min;
    std::uint64_t max;

    std::string values() const {
        return "size, " + base::format_size(min) + " to " + base::format_size(max);
    }
    static std::string text(std::uint64_t value) { return base::format_size(value); }
    auto read(const Section& section, std::string_view name) const {
        return section.read_size(name, {min, max});
    }
};

struct Time {
    base::Duration min;
    base::Duration max;

    std::string values() const {
        return "duration, " + base::format_duration(min) + " to " + base::format_duration(max);
    }
    static std::string text(base::Duration value) { return base::format_duration(value); }
    auto read(const Section& section, std::string_view name) const {
        return section.read_duration(name, {min, max});
    }
};

struct Boolean {
    static std::string values() { return "`false` or `true`"; }
    static std::string text(bool value) { return value ? "true" : "false"; }
    static auto read(const Section& section, std::string_view name) {
        return section.read_bool(name);
    }
};

// One of two words; the second one means true.
struct Choice {
    std::string_view no;
    std::string_view yes;

    std::string values() const { return any_of({no, yes}); }
    std::string text(bool value) const { return std::string(value ? yes : no); }
    auto read(const Section& section, std::string_view name) const {
        return section.read_choice(name, {no, yes});
    }
};

struct CheckType {
    static std::string values() { return "a [check](#checks)"; }
    static std::string text(const services::Check& value) { return value.text(); }
    static std::optional<services::Check> read(const Section& section, std::string_view name,
                                               const services::Check& present) {
        return read_check(section, name, present);
    }
};

struct Text {
    std::string_view what;

    std::string values() const { return std::string(what); }
    static std::string text(const std::string& value) { return value; }
    auto read(const Section& section, std::string_view name) const {
        return section.read_path(name, what);
    }
};

using base::joined;

struct Machines {
    static std::string values() { return "list of machines"; }
    static std::string text(const std::vector<std::string>& value) { return joined(value); }
    static auto read(const Section& section, std::string_view name) {
        return section.read_list(name, {"the name of a machine", envelope::valid_name});
    }
};

struct Names {
    static std::string values() { return "list of domains"; }
    static std::string text(const std::vector<std::string>& value) { return joined(value); }
    static auto read(const Section& section, std::string_view name) {
        return section.read_list(name, {"a domain such as `example.com`", envelope::valid_name});
    }
};

// Where to listen or to ask without a layer of Jetway.
struct Addresses {
    bool listens = false;

    static std::string values() { return "list of `host:port`"; }
    static std::string text(const std::vector<Address>& value) {
        std::vector<std::string> texts;
        for (const Address& one : value) {
            texts.push_back(one.text());
        }
        return joined(texts);
    }
    std::optional<std::vector<Address>> read(const Section& section, std::string_view name) const {
        const YamlNode* list = section.find(name);
        if (list == nullptr) {
            return std::nullopt;
        }
        std::vector<Address> addresses;
        for (const YamlNode& item :
             one_or_list_of(*list, "a list of addresses", section.problems())) {
            auto address = listens ? listen_address_of(item, section.problems())
                                   : address_of(item, section.problems());
            if (address && address->scheme != Address::Scheme::tcp) {
                section.problems().add(item.place, "expected `host:port`");
            } else if (address) {
                addresses.push_back(std::move(*address));
            }
        }
        return addresses;
    }
};

struct ProgramAddresses {
    static std::string values() { return "list of ports, `host:port` or `unix:///path`"; }
    static std::string text(const std::vector<Address>& value) { return Addresses::text(value); }
    static std::optional<std::vector<Address>> read(const Section& section, std::string_view name) {
        const YamlNode* list = section.find(name);
        if (list == nullptr) {
            return std::nullopt;
        }
        std::vector<Address> addresses;
        for (const YamlNode& item : one_or_list_of(*list, "a " + values(), section.problems())) {
            if (auto address = read_program_address(item, section.problems())) {
                addresses.push_back(std::move(*address));
            }
        }
        return addresses;
    }
};

struct Networks {
    static std::string values() { return "list of interfaces, IP addresses and ranges"; }
    static std::string text(const std::vector<std::string>& value) { return joined(value); }
    static auto read(const Section& section, std::string_view name) {
        return section.read_list(
            name, {"an interface such as `docker0`, or a range such as `172.17.0.0/16`",
                   is_network_entry});
    }
};

struct Users {
    static std::string values() { return "list of user names or numbers, or `[\"*\"]`"; }
    static std::string text(const std::vector<std::string>& value) { return joined(value); }
    static auto read(const Section& section, std::string_view name) {
        return section.read_list(name,
                                 {"a name or a number", [](std::string_view) { return true; }});
    }
};

// Where HTTP requests come in: http:// is plain TCP, https:// is TLS.
struct WebAddresses {
    static std::string values() { return "list of `http://host:port` or `https://host:port`"; }
    static std::string text(const std::vector<Address>& value) {
        std::vector<std::string> texts;
        for (const Address& one : value) {
            texts.push_back(web_text(one));
        }
        return joined(texts);
    }
    static std::optional<std::vector<Address>> read(const Section& section, std::string_view name) {
        const YamlNode* list = section.find(name);
        if (list == nullptr) {
            return std::nullopt;
        }
        std::vector<Address> addresses;
        const bool is_list = list->kind == YamlNode::Kind::sequence;
        for (const YamlNode& item : is_list ? std::span(list->items) : std::span(list, 1)) {
            if (std::optional<Address> address = parse(base::with_listen_host(item.text))) {
                addresses.push_back(std::move(*address));
            } else {
                section.problems().add(
                    item.place, std::string(name) + ": " +
                                    expected_not("an address such as `http://0.0.0.0:8080`", item));
            }
        }
        return addresses;
    }

private:
    static std::optional<Address> parse(std::string_view text) {
        for (const auto& [web, scheme] : {std::pair("http://", "tcp://"), {"https://", "tls://"}}) {
            if (base::lower_case(text).starts_with(web)) {
                const auto address = base::parse_address(
                    std::string(scheme).append(text.substr(std::string_view(web).size())));
                return address ? std::optional(*address) : std::nullopt;
            }
        }
        return std::nullopt;
    }
};

struct WebSocketAddress {
    static std::string values() { return "`ws://host:port` or `wss://host:port`"; }
    static std::string text(const std::string& value) { return value; }
    static std::optional<std::string> read(const Section& section, std::string_view name) {
        auto text = section.read_text(name, "an address such as `wss://plane.example:8900`");
        if (text) {
            if (const auto address = base::parse_address(*text);
                !address || !address->is_websocket()) {
                section.problems().add(
                    section.place_of(name),
                    "expected `ws://host:port` or `wss://host:port`, not " + in_quotes(*text));
                return std::nullopt;
            }
        }
        return text;
    }
};

struct ProxyUrl {
    static std::string values() { return "`http://host:port` or `none`"; }
    // Without the password, because it is logged.
    static std::string text(const std::string& value) {
        const std::size_t at = value.rfind('@');
        return at == std::string::npos ? value : "http://…" + value.substr(at);
    }
    static std::optional<std::string> read(const Section& section, std::string_view name) {
        auto text = section.read_text(name, values());
        if (text && base::lower_case(*text) == "none") {
            return "none";
        }
        if (const auto proxy = http::parse_proxy(text.value_or("none")); !proxy) {
            section.problems().add(section.place_of(name), proxy.error().detail);
            return std::nullopt;
        }
        return text;
    }
};

struct HostPatterns {
    static std::string values() { return "list of domains, IP addresses and ranges"; }
    static std::string text(const std::vector<std::string>& value) { return joined(value); }
    static auto read(const Section& section, std::string_view name) {
        return section.read_list(name, {"a domain, an IP address, or a range such as `10.0.0.0/8`",
                                        http::is_bypass_pattern});
    }
};

struct Urls {
    static std::string values() { return "list of `http://host:port`"; }
    static std::string text(const std::vector<std::string>& value) { return joined(value); }
    static auto read(const Section& section, std::string_view name) {
        const auto is_url = [](std::string_view text) {
            constexpr std::string_view scheme = "http://";
            return text.starts_with(scheme) &&
                   base::parse_address(text.substr(scheme.size())).has_value();
        };
        return section.read_list(name, {"a URL such as `http://10.0.0.1:2379`", is_url});
    }
};

struct CollectorUrl {
    static std::string values() { return "`http://host:port` or `https://host:port/path`"; }
    static std::string text(const std::string& value) { return value; }
    static std::optional<std::string> read(const Section& section, std::string_view name) {
        constexpr std::string_view what =
            "a URL such as `http://collector.example:4318`, or `none`";
        auto text = section.read_text(name, "a collector's URL");
        if (text && base::lower_case(*text) == "none") {
            return "";
        }
        if (text && !tracing::parse_endpoint(*text)) {
            section.problems().add(
                section.place_of(name),
                std::string(name) + ": " + expected_not(what, *section.find(name)));
            return std::nullopt;
        }
        return text;
    }
};

// Its value is in parts per million.
struct Percentage {
    static constexpr double per_percent = 10'000;

    static std::string values() { return "`0%` to `100%`, such as `0.1%`"; }
    static std::string text(std::uint32_t value) {
        std::string digits = std::to_string(value / per_percent);
        digits.erase(digits.find_last_not_of('0') + 1);
        return digits.substr(0, digits.find_last_not_of('.') + 1) + "%";
    }
    static std::optional<std::uint32_t> read(const Section& section, std::string_view name) {
        constexpr std::string_view what = "`0%`, or a percentage from `0.0001%` to `100%`";
        const auto text = section.read_text(name, what);
        if (!text) {
            return std::nullopt;
        }
        double percent = -1;
        const char* end = text->data() + text->size();
        std::string_view unit(std::from_chars(text->data(), end, percent).ptr, end);
        if ((unit != "%" && unit != " %") ||
            !(percent == 0 || (percent >= 0.0001 && percent <= 100))) {
            section.problems().add(
                section.place_of(name),
                std::string(name) + ": " + expected_not(what, *section.find(name)));
            return std::nullopt;
        }
        return static_cast<std::uint32_t>(std::lround(percent * per_percent));
    }
};

// Where to dial other routers.
struct Seeds {
    static std::string values() { return "list of `host:port` or `tls://host:port`"; }
    static std::string text(const std::vector<Address>& value) { return Addresses::text(value); }
    static std::optional<std::vector<Address>> read(
        const Section& section, std::string_view name,
        const char* problem = "expected the address of another machine") {
        const YamlNode* list = section.find(name);
        if (list == nullptr) {
            return std::nullopt;
        }
        std::vector<Address> addresses;
        for (const YamlNode& item :
             one_or_list_of(*list, "a list of addresses", section.problems())) {
            auto address = address_of(item, section.problems());
            if (address && (address->is_unix_socket() || is_wildcard_host(address->host))) {
                section.problems().add(item.place, problem);
            } else if (address) {
                addresses.push_back(std::move(*address));
            }
        }
        return addresses;
    }
};

// Where other routers dial this one.
struct Advertised : Seeds {
    static std::optional<std::vector<Address>> read(const Section& section, std::string_view name) {
        return Seeds::read(section, name,
                           "advertise: expected an address that other machines can dial");
    }
};

struct Domain {
    static std::string values() { return "a domain"; }
    static std::string text(const std::string& value) { return value; }
    static std::optional<std::string> read(const Section& section, std::string_view name) {
        auto domain = section.read_text(name, "a domain such as `mesh.internal`");
        const auto is_wrong = [](char c) { return (c >= 'A' && c <= 'Z') || c == '_'; };
        if (domain && (!envelope::valid_name(*domain) || domain->ends_with('.') ||
                       std::any_of(domain->begin(), domain->end(), is_wrong))) {
            section.problems().add(section.place_of(name),
                                   in_quotes(*domain) +
                                       " is no domain: expected small letters, digits, `-` and "
                                       "dots, such as `mesh.internal`");
            return std::nullopt;
        }
        return domain;
    }
};

struct AddressRange {
    static std::string values() { return "a range of IPv4 addresses"; }
    static std::string text(const std::string& value) { return value; }
    static std::optional<std::string> read(const Section& section, std::string_view name) {
        auto range = section.read_text(name, "a range such as `127.192.0.0/10`");
        if (range) {
            if (const auto parsed = base::parse_ipv4_range(*range); !parsed) {
                section.problems().add(section.place_of(name), parsed.error().detail);
                return std::nullopt;
            }
        }
        return range;
    }
};

inline void read_http_keys(const Section& section, std::string_view protocol, Listener& listener) {
    constexpr ItemRule host_rule{"a host name such as `router.example`", envelope::valid_name};
    if (protocol != "HTTP" && section.find("names") != nullptr) {
        section.problems().add(section.place_of("names"), "`names` is for HTTP only");
    }
    if (section.find("token") != nullptr && section.find("token_file") != nullptr) {
        section.problems().add(section.place_of("token_file"),
                               "expected `token` or `token_file`, not both");
    }
    listener.token = section.read_text("token", "a token").value_or("");
    listener.token_file = section.read_path("token_file", "the path of a file").value_or("");
    listener.names = section.read_list("names", host_rule).value_or(std::vector<std::string>());
}

inline std::optional<Listener> read_listener(const YamlNode& item, std::string_view protocol,
                                             Problems& problems) {
    Listener listener;
    const YamlNode* address = &item;
    if (item.kind == YamlNode::Kind::map) {
        const Section section(item, "a listener", problems);
        section.check_keys(names_of(keys_of("listener")));
        listener.write = section.read_bool("write").value_or(false);
        listener.is_public = section.read_bool("public").value_or(false);
        read_http_keys(section, protocol, listener);
        address = section.find("address");
        if (address == nullptr) {
            problems.add(item.place, "a listener without an address: expected `address`");
            return std::nullopt;
        }
    }
    std::optional<Address> where = listen_address_of(*address, problems);
    if (where && where->is_websocket()) {
        problems.add(address->place, "expected unix://, tcp:// or tls:// for " +
                                         std::string(protocol) + ", not " +
                                         in_quotes(where->text()));
        return std::nullopt;
    }
    if (!where) {
        return std::nullopt;
    }
    listener.address = std::move(*where);
    const bool others_reach_it =
        !listener.address.is_unix_socket() && !is_loopback_host(listener.address.host);
    if ((protocol == "HTTP" || listener.is_public) && listener.write && others_reach_it &&
        listener.token.empty() && listener.token_file.empty()) {
        problems.add(item.place, "with `write: true`, " + in_quotes(listener.address.text()) +
                                     " needs a token, because other machines can reach it: add "
                                     "`token_file: PATH`, a file with one line and mode 0600");
    }
    return listener;
}

struct Listeners {
    std::string_view protocol;

    static std::string values() { return "list of [listeners](#listeners)"; }
    static std::string text(const std::vector<Listener>& value) {
        std::vector<std::string> texts;
        for (const Listener& one : value) {
            std::string text = one.address.text() + (one.write ? " (write)" : "") +
                               (one.is_public ? " (public)" : "");
            for (const std::string& host : one.names) {
                text += " " + host;
            }
            texts.push_back(std::move(text));
        }
        return joined(texts);
    }
    std::optional<std::vector<Listener>> read(const Section& section, std::string_view name) const {
        const YamlNode* list = section.find(name);
        if (list == nullptr) {
            return std::nullopt;
        }
        std::vector<Listener> listeners;
        UniqueNames addresses(section.problems());
        for (const YamlNode& item :
             one_or_list_of(*list, "a list of addresses", section.problems())) {
            auto listener = read_listener(item, protocol, section.problems());
            if (listener && addresses.add(listener->address.place(), item.place, "the address")) {
                listeners.push_back(std::move(*listener));
            }
        }
        return listeners;
    }
};

}  // namespace jetway::config
