// Where the router is.
#pragma once

#include <dirent.h>
#include <netdb.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <string>
#include <vector>

#include "jetway/error.h"

namespace jetway::detail {

struct SocketAddress {
    sockaddr_storage storage{};
    socklen_t size = 0;

    const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
};

// The address of a router: the path of a Unix socket, or a host and a port.
struct Endpoint {
    std::string path;
    std::string host;
    std::string port;

    bool is_network() const { return path.empty(); }
    std::string text() const { return is_network() ? "tcp://" + host + ":" + port : path; }

    // Throws JetwayError `no-router` if the name can't be found. Asking for it can take seconds.
    std::vector<SocketAddress> resolve() const {
        std::vector<SocketAddress> found;
        if (!is_network()) {
            sockaddr_un address{};
            address.sun_family = AF_UNIX;
            std::memcpy(address.sun_path, path.c_str(), path.size() + 1);
            found.emplace_back();
            found.back().size = sizeof address;
            std::memcpy(&found.back().storage, &address, sizeof address);
            return found;
        }
        addrinfo hints{};
        hints.ai_socktype = SOCK_STREAM;
        addrinfo* all = nullptr;
        if (const int failure = ::getaddrinfo(host.c_str(), port.c_str(), &hints, &all);
            failure != 0) {
            throw JetwayError("no-router", "can't find the router's host " + host + ": " +
                                               ::gai_strerror(failure));
        }
        for (const addrinfo* one = all; one != nullptr; one = one->ai_next) {
            found.emplace_back();
            found.back().size = one->ai_addrlen;
            std::memcpy(&found.back().storage, one->ai_addr, one->ai_addrlen);
        }
        ::freeaddrinfo(all);
        return found;
    }
};

// Reads `unix:///path`, a path, or `tcp://host:port`. Throws JetwayError `usage`.
inline Endpoint parse_endpoint(const std::string& text) {
    const std::string unix_scheme = "unix://";
    const std::string tcp_scheme = "tcp://";
    Endpoint endpoint;
    if (text.compare(0, tcp_scheme.size(), tcp_scheme) == 0) {
        const std::string address = text.substr(tcp_scheme.size());
        const std::size_t colon = address.rfind(':');
        if (colon != std::string::npos && colon > 0 && colon + 1 < address.size()) {
            endpoint.host = address.substr(0, colon);
            endpoint.port = address.substr(colon + 1);
            if (endpoint.host.front() == '[' && endpoint.host.back() == ']') {  // IPv6
                endpoint.host = endpoint.host.substr(1, endpoint.host.size() - 2);
            }
            return endpoint;
        }
    } else if (text.compare(0, unix_scheme.size(), unix_scheme) == 0) {
        endpoint.path = text.substr(unix_scheme.size());
    } else if (text.find("://") == std::string::npos && text.find('/') != std::string::npos) {
        endpoint.path = text;
    }
    if (endpoint.path.size() >= sizeof(sockaddr_un::sun_path)) {
        throw JetwayError(
            "usage", "the path of the router's socket is too long: " + endpoint.path + " has " +
                         std::to_string(endpoint.path.size()) + " bytes, and " +
                         std::to_string(sizeof(sockaddr_un::sun_path) - 1) + " are possible");
    }
    if (endpoint.path.empty()) {
        throw JetwayError("usage",
                          "\"" + text +
                              "\" is no address of a router. Write the path of its socket, "
                              "unix:///path or tcp://host:port");
    }
    return endpoint;
}

constexpr const char* system_folder = "/run/jetway";

// The folder where a router of this user, or of root, puts its socket.
inline std::string socket_folder() {
    if (::geteuid() == 0) {
        return system_folder;
    }
    const char* runtime = std::getenv("XDG_RUNTIME_DIR");
    return runtime != nullptr && *runtime != '\0' ? std::string(runtime) + "/jetway"
                                                  : "/tmp/jetway-" + std::to_string(::geteuid());
}

// True if nobody else could have put a socket into the folder.
inline bool is_safe(const std::string& folder) {
    struct stat parent {};
    struct stat found {};
    if (::stat(folder.substr(0, folder.rfind('/') + 1).c_str(), &parent) != 0 ||
        ::lstat(folder.c_str(), &found) != 0) {
        return false;
    }
    constexpr mode_t others = S_IWGRP | S_IWOTH;
    const auto is_ours = [](const struct stat& one) {
        return one.st_uid == ::geteuid() || one.st_uid == 0;
    };
    if (is_ours(parent) && (parent.st_mode & others) == 0) {
        return true;
    }
    return is_ours(parent) && (parent.st_mode & S_ISVTX) != 0 && S_ISDIR(found.st_mode) &&
           is_ours(found) && (found.st_mode & others) == 0;
}

// The paths of the sockets in a folder, sorted.
inline std::vector<std::string> list_sockets(const std::string& folder) {
    std::vector<std::string> sockets;
    DIR* directory = ::opendir(folder.c_str());
    if (directory == nullptr) {
        return sockets;
    }
    while (const dirent* entry = ::readdir(directory)) {
        const std::string path = folder + "/" + entry->d_name;
        struct stat found {};
        if (path.size() > 5 && path.compare(path.size() - 5, 5, ".sock") == 0 &&
            ::stat(path.c_str(), &found) == 0 && S_ISSOCK(found.st_mode)) {
            sockets.push_back(path);
        }
    }
    ::closedir(directory);
    std::sort(sockets.begin(), sockets.end());
    return sockets;
}

// The same, but an unsafe folder counts as empty.
inline std::vector<std::string> sockets_in(const std::string& folder) {
    return is_safe(folder) ? list_sockets(folder) : std::vector<std::string>();
}

// The only socket, or else this host's. Empty if there are several, and none is this host's.
inline std::string choose_socket(const std::vector<std::string>& sockets,
                                 const std::string& of_host) {
    if (sockets.size() == 1) {
        return sockets.front();
    }
    const bool is_there = std::find(sockets.begin(), sockets.end(), of_host) != sockets.end();
    return is_there || sockets.empty() ? of_host : std::string();
}

// The router that the command-line tools would find, too: $JETWAY_SOCKET, or this user's router, or
// the system's. Of several sockets in a folder, it takes the one with this machine's name.
inline Endpoint find_router() {
    const char* variable = std::getenv("JETWAY_SOCKET");
    if (variable != nullptr && *variable != '\0') {
        return parse_endpoint(variable);
    }
    const std::string own = socket_folder();
    const std::string folder = sockets_in(own).empty() ? system_folder : own;
    std::vector<std::string> sockets = sockets_in(folder);
    if (sockets.empty()) {
        const bool is_unsafe = ::access(own.c_str(), F_OK) == 0 && !is_safe(own);
        throw JetwayError(
            "no-router",
            (is_unsafe ? "others can write to the folder " + own + ". Remove it"
                       : "no router has a socket in " + own + ". Start one with `jetway run`") +
                ", or name the router's socket in JETWAY_SOCKET");
    }
    char host[256] = "localhost";
    static_cast<void>(::gethostname(host, sizeof host - 1));
    Endpoint ours;
    ours.path = choose_socket(sockets, folder + "/" + host + ".sock");
    if (ours.path.empty()) {
        std::string names;
        for (const std::string& socket : sockets) {
            names += (names.empty() ? "" : ", ") + socket;
        }
        throw JetwayError(
            "no-router", "there are several routers here. Choose one with JETWAY_SOCKET: " + names);
    }
    return ours;
}

// A socket that has no name any more, but is found, is a mount of that one file.
inline bool is_replaced_mount(const std::string& address) {
    struct stat found {};
    return ::stat(address.c_str() + (address.rfind("unix://", 0) == 0 ? 7 : 0), &found) == 0 &&
           found.st_nlink == 0;
}

inline constexpr const char* replaced_mount =
    "this is a mount of a socket that a restart of the router has replaced. Mount its folder "
    "instead";

}  // namespace jetway::detail
