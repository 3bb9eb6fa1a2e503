// Reads the sources and checks two rules of ARCHITECTURE.md. A room includes only the rooms below
// it. The pure rooms make no system calls, read no clock, start no threads and write no logs.
#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <regex>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "tests/root.h"

namespace {

namespace fs = std::filesystem;

const fs::path root = source_root;

const std::set<std::string> mesh = {"base",     "envelope", "terminal", "gossip",
                                    "services", "router",   "tracing"};

std::set<std::string> mesh_and(std::set<std::string> more) {
    more.insert(mesh.begin(), mesh.end());
    return more;
}

const std::map<std::string, std::set<std::string>> may_include = {
    {"base", {}},
    {"envelope", {"base"}},
    {"terminal", {"base", "envelope"}},
    {"gossip", {"base", "envelope"}},
    {"services", {"base", "envelope"}},
    {"streams", {"base", "envelope"}},
    {"tracing", {"base", "envelope"}},
    {"names", {"base", "envelope"}},
    {"enrollment", {"base", "envelope"}},
    {"router", {"base", "envelope", "terminal", "gossip", "services", "streams", "tracing"}},
    {"discovery", mesh},
    {"config", mesh_and({"http"})},
    {"ingress", mesh_and({"config", "http"})},
    {"ninep", {"base", "envelope"}},
    {"mounts", {"base", "envelope", "services", "ninep"}},
    {"faces/svc", mesh_and({"ninep", "mounts"})},
    {"faces/console", mesh},
    {"http", {"base", "envelope", "terminal"}},
    {"faces/http", mesh_and({"http"})},
    {"sim", mesh_and({"discovery", "streams"})},
    {"runtime/io", {"base"}},
    {"runtime/transport", {"base", "envelope", "terminal", "http", "runtime/io"}},
    {"runtime/haproxy", {"base", "services", "ingress", "runtime/io"}},
    {"runtime/ingress",
     {"base", "envelope", "services", "config", "ingress", "faces/console", "faces/http", "tracing",
      "runtime/io", "runtime/transport", "runtime/client", "runtime/daemon", "runtime/haproxy"}},
    {"runtime/client", {"base", "envelope", "terminal", "runtime/io", "runtime/transport"}},
    {"runtime/daemon", mesh_and({"config", "names", "streams", "ninep", "mounts", "faces/svc",
                                 "faces/console", "faces/http", "http", "discovery", "enrollment",
                                 "ingress", "runtime/haproxy", "runtime/io", "runtime/transport"})},
    {"cli",
     mesh_and({"config", "ingress", "ninep", "mounts", "faces/svc", "faces/console", "faces/http",
               "sim", "runtime/io", "runtime/transport", "runtime/client", "runtime/ingress",
               "runtime/daemon", "names", "http", "enrollment", "runtime/haproxy"})},
};

const std::set<std::string> pure = {
    "base",          "envelope", "terminal",  "gossip", "services", "streams",   "names",
    "router",        "config",   "ingress",   "ninep",  "mounts",   "faces/svc", "faces/http",
    "faces/console", "sim",      "discovery", "http",   "tracing"};

// Must not appear in the pure rooms.
const std::vector<std::regex> impure = {
    std::regex(
        R"(#include <(thread|mutex|atomic|random|future|fstream|iostream|unistd\.h|sys/.*|uv\.h|spdlog/.*)>)"),
    std::regex(R"(::now\(\))"),
    std::regex(R"(\b(getenv|time|rand)\()"),
};

std::vector<fs::path> sources(const std::string& room) {
    std::vector<fs::path> files;
    for (const auto& entry : fs::recursive_directory_iterator(root / room)) {
        if (entry.path().extension() == ".h" || entry.path().extension() == ".cpp") {
            files.push_back(entry.path());
        }
    }
    return files;
}

// A folder such as router/control belongs to the room around it.
std::string room_of(const std::string& folder) {
    return may_include.contains(folder) ? folder : folder.substr(0, folder.find('/'));
}

std::vector<std::string> lines(const fs::path& path) {
    std::ifstream file(path);
    std::vector<std::string> all;
    for (std::string line; std::getline(file, line);) {
        all.push_back(line);
    }
    return all;
}

}  // namespace

TEST_SUITE("layers") {
    TEST_CASE("each room includes only itself and the rooms below it") {
        const std::regex include(R"re(^#include "(([a-z_]+/)*[a-z_]+)/[a-z_0-9]+\.h")re");
        for (const auto& [room, below] : may_include) {
            REQUIRE_FALSE(sources(room).empty());
            for (const fs::path& path : sources(room)) {
                for (const std::string& line : lines(path)) {
                    std::smatch match;
                    if (std::regex_search(line, match, include)) {
                        const std::string other = room_of(match[1]);
                        INFO(path.string(), " includes ", other);
                        CHECK((other == room || below.count(other) == 1));
                    }
                }
            }
        }
    }

    TEST_CASE("the core makes no system call, reads no clock, starts no thread and writes no log") {
        for (const std::string& room : pure) {
            for (const fs::path& path : sources(room)) {
                for (const std::string& line : lines(path)) {
                    for (const std::regex& forbidden : impure) {
                        INFO(path.string(), ": ", line);
                        CHECK_FALSE(std::regex_search(line, forbidden));
                    }
                }
            }
        }
    }

    TEST_CASE("libuv and c-ares are used in runtime/io alone") {
        for (const auto& [room, below] : may_include) {
            for (const fs::path& path : sources(room)) {
                for (const std::string& line : lines(path)) {
                    INFO(path.string());
                    CHECK((room == "runtime/io" || (line.find("<uv.h>") == std::string::npos &&
                                                    line.find("<ares.h>") == std::string::npos)));
                }
            }
        }
    }
}
