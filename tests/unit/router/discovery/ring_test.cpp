#include "router/discovery/ring.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <set>

namespace jetway::discovery::testing {

namespace {

using Links = std::map<std::string, std::set<std::string>>;  // both ends of each link

Links links_of(std::size_t machines, std::size_t neighbours, const std::string& gone = {}) {
    std::vector<KnownMachine> all;
    for (std::size_t i = 0; i < machines; ++i) {
        all.push_back({"m" + std::to_string(i), "10.0.0.1:" + std::to_string(i + 1)});
    }
    std::erase_if(all, [&](const KnownMachine& one) { return one.name == gone; });
    Links links;
    for (const KnownMachine& self : all) {
        std::vector<KnownMachine> others = all;
        std::erase_if(others, [&](const KnownMachine& one) { return one.name == self.name; });
        for (const KnownMachine& peer : chosen_neighbours(self.name, others, neighbours)) {
            links[self.name].insert(peer.name);
            links[peer.name].insert(self.name);
        }
    }
    return links;
}

// The greatest number of hops from `from` to any other; 0 if it can't reach all.
std::size_t radius(const Links& links, const std::string& from) {
    std::map<std::string, std::size_t> hops{{from, 0}};
    std::vector<std::string> next{from};
    std::size_t most = 0;
    for (std::size_t i = 0; i < next.size(); ++i) {
        for (const std::string& peer : links.at(next[i])) {
            if (hops.emplace(peer, hops[next[i]] + 1).second) {
                most = hops[peer];
                next.push_back(peer);
            }
        }
    }
    return hops.size() == links.size() ? most : 0;
}

}  // namespace

TEST_SUITE("discovery.ring") {
    TEST_CASE("a thousand machines are connected, with short ways and few links") {
        const Links links = links_of(1'000, 4);
        std::size_t ends = 0;
        std::size_t most = 0;
        for (const auto& [machine, peers] : links) {
            ends += peers.size();
            most = std::max(most, peers.size());
        }
        CHECK(ends <= 4'000);
        CHECK(most <= 24);
        for (const char* from : {"m0", "m1", "m500"}) {
            CHECK(radius(links, from) > 0);
            CHECK(radius(links, from) <= 16);  // hop_limit is 32
        }
    }

    TEST_CASE("when a machine goes, only links that it had change") {
        const Links before = links_of(200, 4);
        const Links after = links_of(200, 4, "m7");
        std::size_t changed = 0;
        for (const auto& [machine, peers] : after) {
            std::set<std::string> old = before.at(machine);
            old.erase("m7");
            changed += std::includes(peers.begin(), peers.end(), old.begin(), old.end()) ? 0U : 1U;
        }
        CHECK(changed == 0);
    }

    TEST_CASE("few machines are all linked") {
        CHECK(links_of(2, 4).at("m0").size() == 1);
        CHECK(radius(links_of(3, 2), "m0") == 1);
        CHECK(chosen_neighbours("m0", {}, 4).empty());
    }
}

}  // namespace jetway::discovery::testing
