#include "router/services/catalog_shares.h"

#include <doctest/doctest.h>

#include "envelope/announce.h"
#include "router/services/local_services.h"
#include "tests/unit/envelope/catalogs.h"

namespace jetway::services::testing {

namespace {

constexpr base::Instant now{std::chrono::seconds(1000)};

envelope::ServiceEntry entry(const std::string& name, std::size_t bytes) {
    return {.name = name, .capabilities = {std::string(bytes, 'x')}, .version = {}};
}

}  // namespace

TEST_SUITE("services.catalog_shares") {
    TEST_CASE("each owner gets as much as stays free for the others") {
        CatalogShares shares;
        CHECK(shares.room_of("one") == CatalogShares::most / 2);
        shares.add(1, "one", CatalogShares::most / 2);
        CHECK(shares.room_of("one") == 0);
        CHECK(shares.room_of("two") == CatalogShares::most / 4);
        shares.add(2, "two", CatalogShares::most / 4);
        CHECK(shares.room_of("two") == 0);
        CHECK(shares.room_of("three") == CatalogShares::most / 8);
    }

    TEST_CASE("what a client gives back is free again, and other clients of its owner count") {
        CatalogShares shares;
        shares.add(1, "one", 1000);
        shares.add(2, "one", 500);
        shares.remove(1, 1000);
        CHECK(shares.used_by("one") == 500);
        shares.remove(2, 500);
        CHECK(shares.used_by("one") == 0);
        CHECK(shares.used() == 0);
    }

    TEST_CASE("a service counts at least the bytes that it takes in the catalog") {
        for (envelope::ServiceEntry service :
             {entry("a", 0), entry(std::string(128, 'n'), 500),
              envelope::ServiceEntry{"b", {}, "", 1},
              envelope::ServiceEntry{"b", {}, std::string(512, 'v'), 65'535}}) {
            service.capabilities.resize(service.version.empty() ? 64 : 0, std::string(40, 'c'));
            envelope::Catalog catalog;
            const std::size_t before = catalog.size();
            add_entry(catalog.services, {service, ~std::uint64_t{0}, envelope::Health::unhealthy});
            const std::size_t takes = catalog.size() - before;
            CHECK(envelope::most_catalog_bytes(service) >= takes);
            CHECK(envelope::most_catalog_bytes(service) <= takes + 400);
        }
    }

    TEST_CASE("services beyond the share are refused with a reason, shorter details never") {
        LocalServices services;
        const auto attach = [&services](ClientId client, const std::string& owner,
                                        const std::vector<envelope::ServiceEntry>& what) {
            const auto why = services.why_no_room(client, what, owner, now);
            if (!why) {
                services.attach(client, what, now, owner);
            }
            return why;
        };
        const std::vector<envelope::ServiceEntry> large = {entry("a", 1'000'000),
                                                           entry("b", 1'000'000)};
        CHECK_FALSE(attach(1, "one", large));
        CHECK(attach(2, "one", {entry("c", 200'000)}));
        CHECK(attach(1, "one", {entry("a", 1'200'000)}));
        CHECK_FALSE(attach(2, "two", {entry("c", 200'000)}));
        CHECK(services.attachments().shares().refusals().count == 2);
        CHECK(services.attachments().shares().refusals().owner == "one");
        CHECK_FALSE(attach(1, "one", {entry("a", 900'000)}));
        // The same name many times doesn't make more room.
        CHECK(
            attach(1, "one", {entry("a", 1), entry("a", 1), entry("a", 1), entry("d", 1'900'000)}));
        services.detach_all(1);
        CHECK_FALSE(attach(3, "one", {entry("a", 1'900'000)}));
    }
}

}  // namespace jetway::services::testing
