#include "tests/bench/full_table.h"

#include <malloc.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <ctime>
#include <limits>
#include <string>
#include <vector>

#include "envelope/announce.h"
#include "gossip/gossip.h"
#include "router/table/route_table.h"
#include "tests/unit/envelope/catalogs.h"

namespace jetway::bench {

namespace {

constexpr std::size_t part_size = std::size_t{1} << 20U;  // larger announcements are split
constexpr int rounds = 5;                                 // the fastest counts

std::size_t allocated() {
    const struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
}

// The full announcement of a neighbour that knows this many machines and services.
std::vector<base::Bytes> announcement(std::size_t machines, std::size_t services) {
    std::vector<base::Bytes> parts;
    envelope::Announce announce;
    announce.machine_id = "neighbour";
    announce.incarnation = 1;
    announce.full = true;
    announce.routes.push_back({.machine_id = "neighbour", .sequence = 1, .cost = 0, .hops = 0});
    std::size_t size = 0;
    const auto emit = [&](bool more) {
        announce.more = more;
        envelope::append_announce(parts.emplace_back(), announce);
        announce.routes.clear();
        announce.catalogs.clear();
        size = 0;
    };
    for (std::size_t i = 0; i < machines; ++i) {
        const std::string name = "machine-" + std::to_string(i);
        const auto hops = static_cast<std::uint16_t>(1 + i % 9);
        announce.routes.push_back(
            {.machine_id = name, .sequence = 1 + i % 5, .cost = hops, .hops = hops});
        if (services > 0) {
            envelope::Catalog catalog{
                .machine_id = name, .incarnation = 1, .revision = 1, .services = {}};
            for (std::size_t s = i * services / machines; s < (i + 1) * services / machines; ++s) {
                add_entry(catalog.services, {.service = {.name = "service-" + std::to_string(s),
                                                         .capabilities = {},
                                                         .version = {}},
                                             .instance = s});
            }
            catalog.pack();
            size += 40 + catalog.size();
            announce.catalogs.push_back(std::move(catalog));
        }
        if (size > part_size) {
            emit(true);
        }
    }
    emit(false);
    return parts;
}

struct Cost {
    std::clock_t time;  // to read the announcement, select the routes, and build the route table
    double bytes;       // without the route table
};

Cost learn(const std::vector<base::Bytes>& parts) {
    const base::Instant now{std::chrono::seconds(1)};
    gossip::Gossip gossip({}, "us", 1);
    gossip.on_link_up(1, "neighbour", 1, now);
    const std::size_t before = allocated();
    const std::clock_t begin = std::clock();
    for (const base::Bytes& part : parts) {
        gossip.on_announce(1, part, now);
    }
    const auto bytes = static_cast<double>(allocated() - before);
    router::RouteTable table("us");
    for (const gossip::Gossip::MachineView& machine : gossip.machines()) {
        table.set_machine(machine.machine, machine);
    }
    table.finish();
    return {std::clock() - begin, bytes};
}

}  // namespace

void print_full_table(std::size_t machines, std::size_t services) {
    Cost bare{};
    Cost full{};
    std::clock_t fastest = std::numeric_limits<std::clock_t>::max();
    for (int round = 0; round < rounds; ++round) {
        bare = learn(announcement(machines, 0));
        full = learn(announcement(machines, services));
        fastest = std::min(fastest, full.time);
    }
    std::printf(
        "a full table from one neighbour: learned and built in %.1f ms of CPU time; "
        "%.0f bytes a machine, %.0f bytes a service\n",
        static_cast<double>(fastest) * 1e3 / CLOCKS_PER_SEC,
        bare.bytes / static_cast<double>(machines),
        (full.bytes - bare.bytes) / static_cast<double>(services));
}

}  // namespace jetway::bench
