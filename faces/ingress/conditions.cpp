#include "faces/ingress/conditions.h"

#include <algorithm>
#include <cctype>
#include <charconv>

#include "base/spelling.h"
#include "base/units.h"
#include "faces/ingress/quoting.h"
#include "protocols/http/headers.h"

namespace jetway::ingress {

namespace {

constexpr std::size_t condition_bytes_max = 1'024;

std::string read_condition(const config::Section& section, std::string_view key, bool has_blanks) {
    std::string text = section.read_text(key, "a text").value_or("");
    const auto is_allowed = [has_blanks](char c) {
        return (static_cast<unsigned char>(c) > ' ' && c != '\x7f') || (has_blanks && c == ' ');
    };
    if (text.size() > condition_bytes_max || !std::ranges::all_of(text, is_allowed)) {
        section.problems().add(section.place_of(key),
                               std::string(key) + ": expected printable characters" +
                                   (has_blanks ? "" : " without blanks") + ", at most 1024");
        return {};
    }
    return text;
}

struct HostPattern {
    std::string name;  // in lower case; after a `*`, what must follow it
    std::string port;  // empty: any
    bool has_wildcard = false;
};

HostPattern pattern_of(const std::string& host) {
    HostPattern pattern{.name = base::lower_case(host), .port = {}};
    const std::size_t colon = host.rfind(':');
    if (colon != std::string::npos && !host.ends_with(']')) {
        pattern.port = host.substr(colon + 1);
        pattern.name.resize(colon);
    }
    if (pattern.name.ends_with('.')) {
        pattern.name.pop_back();
    }
    pattern.has_wildcard = pattern.name == "*" || pattern.name.starts_with("*.");
    pattern.name.erase(0, pattern.has_wildcard ? 1 : 0);
    return pattern;
}

bool can_be_host(const std::string& host) {
    const HostPattern pattern = pattern_of(host);
    const base::Result<std::uint64_t> port = base::parse_count(pattern.port);
    const bool is_ipv6 = pattern.name.starts_with('[') && pattern.name.ends_with(']');
    const std::string_view allowed =
        is_ipv6 ? "0123456789abcdef:.[]" : "0123456789abcdefghijklmnopqrstuvwxyz._-";
    return pattern.name.find_first_not_of(allowed) == std::string::npos &&
           (pattern.has_wildcard || (!pattern.name.empty() && !pattern.name.starts_with('.'))) &&
           (pattern.port.empty() || (port && *port >= 1 && *port <= UINT16_MAX));
}

// HAProxy has decoded these before it tries a rule.
bool has_needless_escape(std::string_view path) {
    for (std::size_t at = path.find('%'); at != std::string_view::npos;
         at = path.find('%', at + 1)) {
        unsigned byte = 0;
        const std::string_view digits = path.substr(at + 1, 2);
        const auto read = std::from_chars(digits.data(), digits.data() + digits.size(), byte, 16);
        if (read.ptr - digits.data() != 2 || std::isalnum(static_cast<int>(byte)) != 0 ||
            std::string_view("-._~").find(static_cast<char>(byte)) != std::string_view::npos) {
            return true;
        }
    }
    return false;
}

std::string as_folder(const std::string& path) {
    return path.ends_with('/') ? path : path + "/";
}

}  // namespace

std::string read_path(const config::Section& section, std::string_view key) {
    std::string path = read_condition(section, key, false);
    if (!path.empty() && path.front() != '/') {
        section.problems().add(section.place_of(key),
                               std::string(key) + ": a path begins with `/`");
        return {};
    }
    for (std::size_t at = path.find('%'); at != std::string::npos; at = path.find('%', at + 1)) {
        for (std::size_t digit = at + 1; digit < std::min(at + 3, path.size()); ++digit) {
            path[digit] = static_cast<char>(std::toupper(static_cast<unsigned char>(path[digit])));
        }
    }
    return path;
}

Rule read_rule(const config::Section& section) {
    section.check_keys({"host", "path", "header", "to"});
    Rule rule{.host = read_condition(section, "host", false),
              .path = read_path(section, "path"),
              .header = read_condition(section, "header", true),
              .value = {},
              .to = section.read_text("to", "the name of a placement").value_or("")};
    if (!rule.header.empty()) {
        const std::size_t end = std::min(rule.header.find('='), rule.header.size());
        rule.value = rule.header.substr(std::min(end + 1, rule.header.size()));
        rule.header = base::lower_case(rule.header.substr(0, end));
        if (!http::is_token(rule.header) || rule.value.empty()) {
            section.problems().add(section.place_of("header"),
                                   "header: expected a name and a value, such as `x-beta=yes`");
        }
    }
    return rule;
}

std::string why_never_matches(const Rule& rule) {
    const std::string folder = as_folder(rule.path);
    const auto has = [&folder](std::string_view part) {
        return folder.find(part) != std::string::npos;
    };
    if (!rule.host.empty() && !can_be_host(rule.host)) {
        return "expected a host such as `blog.example`, `*.blog.example` or `blog.example:8080`, "
               "in ASCII";
    }
    if (has("?") || has("#")) {
        return "a path has no `?` and no `#`";
    }
    if (folder.ends_with("/*/")) {
        return "a path needs no `*`: `/api` matches everything below it, too";
    }
    if (has("//") || has("/./") || has("/../") || has_needless_escape(rule.path)) {
        return "paths are normalised first, so write it without `//`, `.`, `..` and needless `%`";
    }
    if (std::ranges::any_of(rule.path,
                            [](char c) { return static_cast<unsigned char>(c) > '~'; })) {
        return "clients send a path in ASCII, so write it with `%`, as in `/caf%C3%A9`";
    }
    const bool is_written_anew = rule.header == "x-forwarded-for" ||
                                 rule.header == "x-forwarded-host" ||
                                 rule.header == "x-forwarded-proto";
    if (rule.header == "forwarded" || rule.header == "x-real-ip" ||
        (rule.header.starts_with("x-forwarded-") && !is_written_anew)) {
        return "the ingress removes the header " + rule.header;
    }
    if (rule.value.starts_with(' ') || rule.value.ends_with(' ')) {
        return "the value of a header has no blank at either end";
    }
    return {};
}

bool shadows(const Rule& earlier, const Rule& later) {
    const HostPattern wide = pattern_of(earlier.host);
    const HostPattern narrow = pattern_of(later.host);
    const bool has_host =
        earlier.host.empty() ||
        (!later.host.empty() && (wide.port.empty() || wide.port == narrow.port) &&
         (wide.has_wildcard ? narrow.name.ends_with(wide.name) : narrow.name == wide.name));
    return has_host && as_folder(later.path).starts_with(as_folder(earlier.path)) &&
           (earlier.header.empty() ||
            (earlier.header == later.header && earlier.value == later.value));
}

std::string conditions_of(const Rule& rule) {
    std::string all;
    all += rule.host.empty() ? "" : ", host " + rule.host;
    all += rule.path.empty() ? "" : ", path " + rule.path;
    all += rule.header.empty() ? "" : ", header " + rule.header + "=" + rule.value;
    return all.empty() ? "every request" : all.substr(2);
}

// An ACL with a name takes any pattern. One between braces would end at the pattern `}`.
Acls acls_of(const Rule& rule, const std::string& prefix) {
    Acls acls;
    const auto add = [&](std::string_view suffix, const std::string& test) {
        const std::string name = prefix + std::string(suffix);
        acls.lines += "    acl " + name + " " + test + "\n";
        acls.names += " " + name;
    };
    if (!why_never_matches(rule).empty()) {
        add("-never", "always_false");
        return acls;
    }
    const HostPattern host = pattern_of(rule.host);
    if (!host.name.empty()) {
        add("-host", std::string("var(txn.host) -m ") + (host.has_wildcard ? "end" : "str") +
                         " -- " + quote(host.name));
    }
    if (!host.port.empty()) {
        const bool is_implied = host.port == "80" || host.port == "443";
        add("-port", "req.fhdr(host),port_only -m int " +
                         std::to_string(*base::parse_count(host.port)) + (is_implied ? " 0" : ""));
    }
    if (!rule.path.empty()) {
        add("-path", "path,concat(/) -m beg -- " + quote(as_folder(rule.path)));
    }
    if (!rule.header.empty()) {
        add("-header", "req.fhdr(" + quote(rule.header, Syntax::argument) + ") -m str -- " +
                           quote(rule.value));
    }
    return acls;
}

}  // namespace jetway::ingress
