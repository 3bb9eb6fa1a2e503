#include "envelope/instance_address.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/address.h"
#include "base/in_quotes.h"
#include "base/spelling.h"
#include "base/units.h"

namespace jetway::envelope {

namespace {

using base::Error;
using base::in_quotes;
using base::Result;
using Scheme = InstanceAddress::Scheme;

struct KnownScheme {
    std::string_view name;
    std::uint16_t port = 0;  // if the address has none; 0: it needs one
};

constexpr std::array<KnownScheme, 6> schemes = {
    {{"tcp"}, {"http", 80}, {"https", 443}, {"unix"}, {"9p"}, {"9p+unix"}}};  // as in Scheme

const KnownScheme& known(Scheme scheme) {
    return schemes.at(static_cast<std::size_t>(scheme));
}

Error refuse(std::string what) {
    return {"EINVAL", std::move(what)};
}

Error too_long() {
    return refuse("an address has at most " + std::to_string(max_instance_address) + " bytes");
}

Error no_scheme(std::string_view text) {
    if (base::parse_count(text)) {
        return refuse(in_quotes(text) + " is only a port: write " +
                      in_quotes("tcp://127.0.0.1:" + std::string(text)));
    }
    const std::string_view socket = text.starts_with('/') ? "unix" : "tcp";
    const std::string_view ninep = text.starts_with('/') ? "9p+unix" : "9p";
    const auto with = [text](std::string_view scheme) {
        return in_quotes(std::string(scheme) + "://" + std::string(text));
    };
    return refuse(in_quotes(text) + " has no scheme: write " + with(ninep) +
                  " if it is a 9P server, or else " + with(socket));
}

// Takes an absolute path, and removes a slash at its end.
Result<std::string> parse_path(std::string_view written) {
    std::string path;
    while (!written.empty()) {
        written.remove_prefix(1);  // the slash
        const std::string_view name = written.substr(0, written.find('/'));
        written.remove_prefix(name.size());
        if (name.empty() && written.empty()) {
            break;
        }
        if (name.empty() || name == "." || name == "..") {
            return refuse("a path can't contain `//`, `.` or `..`");
        }
        path += '/';
        path += name;
    }
    return path.empty() ? std::string("/") : path;
}

// Cuts the directory on a 9P server off `place`: `host:port/path` or `/socket!/path`.
Result<std::string> take_path(std::string_view& place, bool unix_socket) {
    const std::size_t mark = place.find(unix_socket ? '!' : '/');
    if (mark == std::string_view::npos) {
        return std::string("/");
    }
    const std::string_view path = place.substr(mark + (unix_socket ? 1 : 0));
    place = place.substr(0, mark);
    return path.starts_with('/') ? parse_path(path)
                                 : refuse("the path after `!` must begin with `/`");
}

Result<void> read_socket(std::string_view place, InstanceAddress& address) {
    const Result<base::Address> parsed = base::parse_address("unix://" + std::string(place));
    if (!parsed) {
        return refuse(parsed.error().detail);
    }
    Result<std::string> socket = parse_path(parsed->path);
    if (!socket) {
        return socket.error();
    }
    address.socket = std::move(*socket);
    return {};
}

Result<void> read_host(std::string_view place, InstanceAddress& address) {
    std::string host(place);
    if (const std::uint16_t port = known(address.scheme).port; port != 0) {
        if (host.ends_with('/')) {  // as in URLs
            host.pop_back();
        }
        const std::size_t bracket = host.rfind(']');
        if (host.find(':', bracket == std::string::npos ? 0 : bracket) == std::string::npos) {
            host += ":" + std::to_string(port);
        }
    }
    Result<base::Address> parsed = base::parse_address("tcp://" + host);
    if (!parsed) {
        return refuse(parsed.error().detail);
    }
    address.host = std::move(parsed->host);
    address.port = parsed->port;
    return {};
}

struct SchemeAndPlace {
    std::string scheme;  // empty: the text doesn't tell
    std::string_view place;
};

// The short forms `host:port` and `unix:/socket` mean 9P. So does a directory after tcp:// or
// unix://, because only a 9P server has one.
SchemeAndPlace split_scheme(std::string_view text) {
    constexpr std::size_t none = std::string_view::npos;
    const std::size_t end = text.find("://");
    if (end == none && text.starts_with("unix:/")) {
        return {"9p+unix", text.substr(text.find('/'))};
    }
    if (end == none) {
        return {text.find(':') < text.find('/') ? "9p" : "", text};
    }
    const std::string scheme = base::lower_case(text.substr(0, end));
    const std::string_view place = text.substr(end + 3);
    if (scheme == "tcp" && place.find('/') != none) {
        return {"9p", place};
    }
    return {scheme == "unix" && place.find("!/") != none ? "9p+unix" : scheme, place};
}

}  // namespace

std::string InstanceAddress::text() const {
    const std::string start = std::string(known(scheme).name) + "://";
    if (is_unix_socket()) {
        return start + socket + (path == "/" ? "" : "!" + path);
    }
    return start + base::Address{.host = host, .port = port}.place() + (path == "/" ? "" : path);
}

bool InstanceAddress::is_local() const {
    return !speaks_ninep() || is_unix_socket() || base::is_loopback_host(host);
}

Result<InstanceAddress> parse_instance_address(std::string_view text) {
    if (text.empty()) {
        return refuse("expected an address such as `tcp://127.0.0.1:5432`");
    }
    if (text.size() > max_instance_address) {
        return too_long();
    }
    if (!std::all_of(text.begin(), text.end(), [](char c) { return c > ' ' && c <= '~'; })) {
        return refuse("an address is printable ASCII without blanks");
    }
    const SchemeAndPlace written = split_scheme(text);
    if (written.scheme.empty()) {
        return no_scheme(text);
    }
    const auto* const scheme =
        std::find_if(schemes.begin(), schemes.end(),
                     [&](const KnownScheme& one) { return one.name == written.scheme; });
    if (scheme == schemes.end()) {
        return refuse("unknown scheme " + in_quotes(written.scheme) +
                      ": expected tcp, http, https, unix, 9p or 9p+unix");
    }
    InstanceAddress address;
    address.scheme = static_cast<Scheme>(scheme - schemes.begin());
    std::string_view place = written.place;
    if (address.speaks_ninep()) {
        Result<std::string> path = take_path(place, address.is_unix_socket());
        if (!path) {
            return path.error();
        }
        address.path = std::move(*path);
    }
    const Result<void> read =
        address.is_unix_socket() ? read_socket(place, address) : read_host(place, address);
    if (!read) {
        return read.error();
    }
    return address.text().size() > max_instance_address ? Result<InstanceAddress>(too_long())
                                                        : address;
}

}  // namespace jetway::envelope
