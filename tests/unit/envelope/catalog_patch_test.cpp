#include "envelope/catalog_patch.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "base/random.h"
#include "envelope/packer.h"
#include "tests/unit/envelope/catalogs.h"

namespace jetway::envelope::patch_tests {

Catalog catalog_of(CatalogEntries services, std::uint64_t revision = 1) {
    Catalog catalog{
        .machine_id = "m", .incarnation = 1, .revision = revision, .services = std::move(services)};
    catalog.pack();
    return catalog;
}

CatalogEntries numbered(std::uint64_t count) {
    std::vector<CatalogService> all;
    all.reserve(count);
    for (std::uint64_t i = 0; i < count; ++i) {
        all.push_back(entry_named("s" + std::to_string(10'000 + i), i));
    }
    return all;
}

TEST_SUITE("envelope.catalog_patch") {
    TEST_CASE("changes by name and their patches lead to the catalog that is made from nothing") {
        base::Random random(1);
        CatalogEntries::ByName model;
        Catalog before = catalog_of({});
        for (std::uint64_t round = 2; round < 120; ++round) {
            CAPTURE(round);
            CatalogEntries::ByName changes;
            for (auto left = random.below(round % 10 == 0 ? 200 : 4); left > 0; --left) {
                const std::string name = "s" + std::to_string(random.below(400));
                std::vector<CatalogService> entries;
                for (std::uint64_t instance = 0; instance < 3; ++instance) {
                    if (random.below(3) == 0) {
                        entries.push_back(entry_named(name, instance));
                    }
                }
                model[name] = changes[name] = entries;
            }
            std::vector<CatalogService> all;
            for (const auto& [name, entries] : model) {
                all.insert(all.end(), entries.begin(), entries.end());
            }
            const Catalog after = catalog_of(before.services.with(changes), round);
            REQUIRE(after.content == catalog_of(all, round).content);
            REQUIRE(after.content == read_catalog(after.bytes())->content);
            const std::optional<Catalog> patched = apply_patch(before, make_patch(before, after));
            REQUIRE(patched.has_value());
            REQUIRE(patched->bytes() == after.bytes());
            REQUIRE(patched->content == after.content);
            before = after;
        }
        CHECK(before.services.blocks().size() > 2);
    }

    TEST_CASE("one name beside thousands has a small patch, and touches at most two blocks") {
        const Catalog before = catalog_of(numbered(3'000));
        const Catalog after =
            catalog_of(before.services.with({{"s11500x", {entry_named("s11500x")}}}), 2);
        const CatalogPatch patch = make_patch(before, after);
        CHECK(patch.edits.size() < 60);
        const Catalog patched = *apply_patch(before, patch);
        for (const Catalog* one : {&after, &patched}) {
            CHECK(std::ranges::count_if(one->services.blocks(), [&](const auto& block) {
                      return std::ranges::count(before.services.blocks(), block) == 0;
                  }) <= 2);
        }
    }

    TEST_CASE("a damaged patch is refused, or leads to a catalog that its bytes describe") {
        const Catalog before = catalog_of(numbered(100));
        const Catalog after =
            catalog_of(before.services.with({{"a", {entry_named("a")}}, {"s10050", {}}}), 2);
        const CatalogPatch good = make_patch(before, after);
        CHECK_FALSE(apply_patch(after, good));
        base::Random random(2);
        int accepted = 0;
        for (int i = 0; i < 1'000; ++i) {
            CatalogPatch bad = good;
            bad.edits[random.below(bad.edits.size())] = static_cast<std::uint8_t>(random.next());
            if (const std::optional<Catalog> result = apply_patch(before, bad)) {
                ++accepted;
                REQUIRE(read_catalog(result->bytes())->content == result->content);
            }
        }
        CHECK(accepted > 0);
    }

    TEST_CASE("a patch can't hide a topic among the services") {
        CatalogService topic = entry_named("t");
        topic.address = topic_address;
        const Catalog before = catalog_of(numbered(3));
        CHECK_FALSE(apply_patch(before, make_patch(before, catalog_of(std::vector{topic}, 2))));
    }
}

}  // namespace jetway::envelope::patch_tests
