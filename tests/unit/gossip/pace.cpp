// The pace of catalogs: how much a machine whose services change all the time costs a link.
#include "tests/unit/gossip/table.h"

namespace jetway::gossip::testing {

namespace {

// Catalogs of more than 300 KB. All services differ in each `version`, so no patch helps.
std::vector<envelope::CatalogService> ten_thousand_services(std::uint64_t version) {
    std::vector<envelope::CatalogService> services;
    for (std::size_t i = 0; i < 10'000; ++i) {
        services.push_back(service(std::to_string(version) + "s" + std::to_string(i)));
    }
    return services;
}

envelope::Catalog long_catalog(std::uint64_t version) {
    envelope::Catalog catalog = Table::catalog("m", 1, version);
    catalog.services = ten_thousand_services(version);
    return catalog;
}

// Has two neighbours: b, which announces m, and c.
struct Pace : Table {
    Pace() {
        names = {{1, "b"}, {2, "c"}};
        for (const auto& [link, name] : names) {
            gossip.on_link_up(link, name, 1, now);
        }
        say(1, {{"b", 1, 0, 0}, {"m", 1, 1, 1}});
        wait(seconds(10));
    }
    // The bytes of the catalogs, or parts of catalogs, that c gets in this time. It asks for each
    // catalog that is only named.
    std::size_t bytes_to_c(base::Duration duration) {
        std::size_t bytes = 0;
        for (const base::Instant end = now + duration; now < end;) {
            const std::vector<envelope::Announce> sent = wait(milliseconds(1))[2];
            for (const envelope::Announce& announce : sent) {
                bytes += announce.part ? announce.part->bytes.size() : 0;
                for (const envelope::Catalog& catalog : announce.catalogs) {
                    bytes += catalog.size();
                }
                for (const envelope::CatalogUpdate& update : announce.updates) {
                    bytes += bytes_of(update.patches);
                    if (update.patches.empty()) {
                        want(2, update.machine_id);
                    }
                }
            }
        }
        return bytes;
    }
};

}  // namespace

TEST_SUITE("gossip.pace") {
    TEST_CASE("catalogs that change every 20 ms take 1 MB/s of a link, ours and those of others") {
        for (const bool ours : {true, false}) {
            CAPTURE(ours);
            Pace t;
            std::size_t made = 0;
            std::size_t bytes = 0;
            t.say(1, {}, {},
                  {Table::catalog("m", 1, 0)});  // so that c is sent the next one unasked
            t.wait(seconds(1));
            for (std::uint64_t version = 1; version <= 50; ++version) {
                if (ours) {
                    t.gossip.set_services(
                        [&made, version](const auto&) {
                            ++made;
                            return ten_thousand_services(version);
                        },
                        t.now);
                } else {
                    t.say(1, {}, {}, {long_catalog(version)});
                }
                const std::size_t now = t.bytes_to_c(milliseconds(20));
                CHECK((version != 1 || now > 300'000));  // the first change travels at once
                bytes += now;
            }
            CHECK(bytes > 1'000'000);
            CHECK(bytes < 1'500'000);  // 1 MB/s for a second, and the first one
            CHECK(made <=
                  11);  // one in 100 ms           // so we don't spend our time on it either
            t.wait(seconds(1));
            CHECK(t.gossip.links()[1].settled);  // the last change has arrived, too
        }
    }

    TEST_CASE("a short catalog doesn't wait for the long one before it") {
        Pace t;
        t.say(1, {}, {}, {long_catalog(1)});
        CHECK(t.bytes_to_c(milliseconds(40)) > 300'000);
        t.say(1, {}, {}, {Table::catalog("m", 1, 2)});
        CHECK(t.bytes_to_c(milliseconds(20)) > 0);
    }

    TEST_CASE("other changes don't wait for a catalog, and still travel together") {
        Pace t;
        t.say(1, {}, {}, {long_catalog(1)});
        t.bytes_to_c(milliseconds(40));
        t.say(1, {}, {}, {long_catalog(2)});
        std::size_t announcements = 0;
        for (int i = 0; i < 100; ++i) {
            t.say(1, {{"n" + std::to_string(i), 1, 1, 1}});
            announcements += t.wait(milliseconds(1))[2].size();
        }
        CHECK(announcements >= 5);
        CHECK(announcements <= 6);
    }

    TEST_CASE("a neighbour that has lost a catalog gets it at once") {
        Pace t;
        t.say(1, {}, {}, {long_catalog(1)});
        t.wait(milliseconds(20));
        t.say(1, {{"m", 1, infinity, 0}});
        t.wait(milliseconds(20));
        t.say(1, {{"m", 2, 1, 1}}, {}, {long_catalog(1)});
        CHECK(t.bytes_to_c(milliseconds(40)) > 300'000);
    }
}

}  // namespace jetway::gossip::testing
