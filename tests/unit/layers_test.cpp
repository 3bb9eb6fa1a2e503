// Reads the sources and checks two rules of ARCHITECTURE.md. A room includes only the rooms below
// it. The pure rooms make no system calls, read no clock, start no threads and write no logs.
#include <doctest/doctest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <regex>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "tests/unit/root.h"

namespace {

namespace fs = std::filesystem;

const fs::path root = source_root;

using Rooms = std::set<std::string>;

Rooms operator+(Rooms some, const Rooms& more) {
    some.insert(more.begin(), more.end());
    return some;
}

// These three may include each other. Each folder of `envelope_path` may include those before it.
const Rooms ground = {"router/connections", "router/table", "router/links"};
const std::vector<std::string> envelope_path = {
    "router/transit", "router/backpressure", "router/decision", "router/guards",
    "router/calls",   "router/refusals",     "router/delivery", "router/forwarding"};
const Rooms core =
    ground + Rooms(envelope_path.begin(), envelope_path.end()) + Rooms{"router/events"};
const Rooms farm = {"router/pools", "router/jobs"};
const Rooms features = farm + Rooms{"router/stream_ends", "router/topics", "router/direct", "router/outbox"};
const Rooms below_router = {"base",
                            "envelope",
                            "terminal",
                            "gossip",
                            "router/services",
                            "protocols/tracing",
                            "protocols/enrollment"};
const Rooms up_to_core = core + below_router + Rooms{"router/streams"};
const Rooms mesh = below_router + core + features + Rooms{"router/control", "router"};

Rooms below(const std::string& folder) {
    return ground + below_router + Rooms{"router/streams"} +
           Rooms(envelope_path.begin(), std::ranges::find(envelope_path, folder));
}

Rooms mesh_and(const Rooms& more) {
    return mesh + more;
}

const std::map<std::string, std::set<std::string>> may_include = {
    {"base", {}},
    {"envelope", {"base"}},
    {"terminal", {"base", "envelope"}},
    {"gossip", {"base", "envelope"}},
    {"router/services", {"base", "envelope"}},
    {"router/streams", {"base", "envelope"}},
    {"protocols/tracing", {"base", "envelope"}},
    {"protocols/names", {"base", "envelope"}},
    {"protocols/enrollment", {"base", "envelope"}},
    {"router/connections", below("router/transit")},
    {"router/table", below("router/transit")},
    {"router/links", below("router/transit")},
    {"router/transit", below("router/transit")},
    {"router/backpressure", below("router/backpressure")},
    {"router/decision", below("router/decision")},
    {"router/guards", below("router/guards")},
    {"router/calls", below("router/calls")},
    {"router/refusals", below("router/refusals")},
    {"router/delivery", below("router/delivery")},
    {"router/forwarding", below("router/forwarding")},
    {"router/events", up_to_core},
    {"router/jobs", up_to_core},
    {"router/pools", up_to_core + farm},
    {"router/stream_ends", up_to_core},
    {"router/topics", up_to_core + Rooms{"router/stream_ends"}},
    {"router/direct", up_to_core + Rooms{"router/stream_ends"}},
    {"router/outbox", up_to_core},
    {"router/control", up_to_core + features},
    {"router", up_to_core + features + Rooms{"router/control"}},
    {"router/discovery", mesh},
    {"config", mesh_and({"protocols/http"})},
    {"faces/ingress", mesh_and({"config", "protocols/http"})},
    {"protocols/ninep", {"base", "envelope"}},
    {"faces/mounts", {"base", "envelope", "router/services", "protocols/ninep"}},
    {"faces/svc", mesh_and({"protocols/ninep", "faces/mounts"})},
    {"faces/console", mesh},
    {"protocols/http", {"base", "envelope", "terminal"}},
    {"faces/http", mesh_and({"protocols/http"})},
    {"sim", mesh_and({"config", "router/discovery", "router/streams"})},
    {"runtime/io", {"base"}},
    {"runtime/transport", {"base", "envelope", "terminal", "protocols/http", "runtime/io"}},
    {"runtime/haproxy", {"base", "router/services", "faces/ingress", "runtime/io"}},
    {"runtime/ingress",
     {"base", "envelope", "router/services", "config", "faces/ingress", "faces/console",
      "faces/http", "protocols/tracing", "runtime/io", "runtime/transport", "runtime/client",
      "runtime/daemon", "runtime/haproxy"}},
    {"runtime/client", {"base", "envelope", "terminal", "runtime/io", "runtime/transport"}},
    {"runtime/daemon",
     mesh_and({"config", "protocols/names", "router/streams", "protocols/ninep", "faces/mounts",
               "faces/svc", "faces/console", "faces/http", "protocols/http", "router/discovery",
               "protocols/enrollment", "faces/ingress", "runtime/haproxy", "runtime/io",
               "runtime/transport"})},
    {"cli", mesh_and({"config", "faces/ingress", "protocols/ninep", "faces/mounts", "faces/svc",
                      "faces/console", "faces/http", "sim", "runtime/io", "runtime/transport",
                      "runtime/client", "runtime/ingress", "runtime/daemon", "protocols/names",
                      "protocols/http", "protocols/enrollment", "runtime/haproxy"})},
};

const Rooms pure = mesh_and({"router/streams", "router/discovery", "protocols/names",
                             "protocols/ninep", "protocols/http", "config", "faces/ingress",
                             "faces/mounts", "faces/svc", "faces/http", "faces/console", "sim"});

// Must not appear in the pure rooms.
const std::vector<std::regex> impure = {
    std::regex(
        R"(#include <(thread|mutex|atomic|random|future|fstream|iostream|unistd\.h|sys/.*|uv\.h|spdlog/.*)>)"),
    std::regex(R"(::now\(\))"),
    std::regex(R"(\b(getenv|time|rand)\()"),
};

// A folder such as cli/map belongs to the room around it.
std::string room_of(const std::string& folder) {
    const std::size_t last = folder.rfind('/');
    return may_include.contains(folder) || last == std::string::npos
               ? folder
               : room_of(folder.substr(0, last));
}

std::vector<fs::path> sources(const std::string& room) {
    std::vector<fs::path> files;
    for (const auto& entry : fs::recursive_directory_iterator(root / room)) {
        if ((entry.path().extension() == ".h" || entry.path().extension() == ".cpp") &&
            room_of(entry.path().parent_path().lexically_relative(root)) == room) {
            files.push_back(entry.path());
        }
    }
    return files;
}

std::vector<std::string> lines(const fs::path& path) {
    std::ifstream file(path);
    std::vector<std::string> all;
    for (std::string line; std::getline(file, line);) {
        all.push_back(line);
    }
    return all;
}

// False if this line of a file in `room` includes a header of a room that isn't below it.
bool may_have(const std::string& room, const std::string& line) {
    static const std::regex include(R"re(^#include ["<](([a-z_]+/)*[a-z_]+)/[a-z_0-9]+\.h[">])re");
    std::smatch match;
    if (!std::regex_search(line, match, include) || !fs::exists(root / match[1].str())) {
        return true;
    }
    const std::string other = room_of(match[1]);
    return other == room || may_include.at(room).contains(other);
}

}  // namespace

TEST_SUITE("layers") {
    TEST_CASE("each room includes only itself and the rooms below it") {
        for (const auto& [room, lower] : may_include) {
            REQUIRE_FALSE(sources(room).empty());
            for (const fs::path& path : sources(room)) {
                for (const std::string& line : lines(path)) {
                    INFO(path.string(), ": ", line);
                    CHECK(may_have(room, line));
                }
            }
        }
    }

    TEST_CASE("a planted include of a feature fails in the core, and in another feature") {
        for (const std::string& room : core) {
            for (const std::string& above : features + Rooms{"router/control", "router"}) {
                CHECK_FALSE(may_have(room, "#include \"" + above + "/planted.h\""));
                CHECK_FALSE(may_have(room, "#include <" + above + "/planted.h>"));
            }
        }
        CHECK_FALSE(may_have("router/topics", "#include \"router/pools/farm.h\""));
    }

    TEST_CASE("only the first router's class binds: those of the other routers don't include it") {
        for (const char* name :
             {"forwarder", "deliverer", "flow_entrance", "clearance", "waiting"}) {
            for (const char* ending : {".h", ".cpp"}) {
                const auto all = lines(root / "router/forwarding" / (std::string(name) + ending));
                REQUIRE_FALSE(all.empty());
                CHECK(std::ranges::count(all, "#include \"router/forwarding/binder.h\"") == 0);
            }
        }
        CHECK_FALSE(may_have("router/links", "#include \"router/transit/planted.h\""));
        CHECK_FALSE(may_have("router/refusals", "#include \"router/delivery/planted.h\""));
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
        for (const auto& [room, lower] : may_include) {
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
