// ANNOUNCE: a message that was read, written and read again is the same.
#include "envelope/announce.h"

#include "envelope/address.h"
#include "envelope/catalog_patch.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/targets.h"

namespace jetway::fuzz {

namespace {

using envelope::Announce;
using envelope::Catalog;

bool same_catalog(const Catalog& a, const Catalog& b) {
    return a.machine_id == b.machine_id && a.incarnation == b.incarnation &&
           a.revision == b.revision && a.services == b.services;
}

void check_catalog(const Catalog& catalog) {
    ensure(envelope::valid_name(catalog.machine_id), "a catalog is of a well formed machine");
    Announce carrier;
    carrier.machine_id = "m";
    carrier.catalogs.push_back(catalog);
    carrier.catalogs[0].pack();
    base::Bytes body;
    envelope::append_announce(body, carrier);
    const base::Result<Announce> same = envelope::read_announce(body);
    ensure(
        same.has_value() && same->catalogs.size() == 1 && same_catalog(same->catalogs[0], catalog),
        "a catalog made of what was read reads the same");
}

const Catalog& base_catalog() {
    static const Catalog catalog = [] {
        Catalog made{.machine_id = "m", .incarnation = 1, .revision = 1, .services = {}};
        std::vector<envelope::CatalogService> services(200);
        for (std::size_t i = 0; i < services.size(); ++i) {
            services[i].service.name = "s" + std::to_string(100 + i);
        }
        made.services = std::move(services);
        made.pack();
        return made;
    }();
    return catalog;
}

void check_edits(base::ByteView edits) {
    const Catalog& before = base_catalog();
    if (const auto after =
            envelope::apply_patch(before, {before.content, {edits.begin(), edits.end()}})) {
        const base::Result<Catalog> whole = envelope::read_catalog(after->bytes());
        ensure(whole && same_catalog(*whole, *after) && whole->topics == after->topics &&
                   whole->content == after->content && whole->size() == after->bytes().size(),
               "a patched catalog is what its bytes say");
    }
}

void check_patch_to(const Catalog& after) {
    const envelope::CatalogPatch patch = envelope::make_patch(base_catalog(), after);
    const auto patched = envelope::apply_patch(base_catalog(), patch);
    ensure(patched && patched->bytes() == after.bytes(), "a patch leads to any catalog");
}

}  // namespace

void announce(base::ByteView bytes) {
    check_edits(bytes);
    const base::Result<Announce> read = envelope::read_announce(bytes);
    if (!read) {
        ensure(read.error().code == "bad-announce", "a refused ANNOUNCE is bad-announce");
        return;
    }
    ensure(envelope::valid_name(read->machine_id), "the sender has a well formed name");
    ensure(read->routes.size() + read->catalogs.size() + read->requests.size() <= bytes.size(),
           "there are no more entries than bytes");
    for (const envelope::RouteEntry& route : read->routes) {
        ensure(envelope::valid_name(route.machine_id), "a route leads to a well formed machine");
        ensure(envelope::route_digest(route) == envelope::route_digest(route),
               "the same route has the same digest");
    }
    for (const Catalog& catalog : read->catalogs) {
        check_catalog(catalog);
        if (!catalog.is_irregular) {
            check_patch_to(catalog);
        }
    }
    for (const envelope::CatalogUpdate& update : read->updates) {
        for (const envelope::CatalogPatch& patch : update.patches) {
            check_edits(patch.edits);
        }
    }
    base::Bytes again;
    envelope::append_announce(again, *read);
    const base::Result<Announce> same = envelope::read_announce(again);
    ensure(same.has_value(), "an ANNOUNCE that was read can be written");
    ensure(same->machine_id == read->machine_id && same->incarnation == read->incarnation &&
               same->full == read->full && same->more == read->more &&
               same->want_full == read->want_full && same->digest == read->digest &&
               same->routes == read->routes && same->requests == read->requests &&
               same->updates == read->updates && same->wants == read->wants,
           "an ANNOUNCE comes back as it was");
    ensure(std::equal(same->catalogs.begin(), same->catalogs.end(), read->catalogs.begin(),
                      read->catalogs.end(),
                      [](const Catalog& a, const Catalog& b) {
                          return same_catalog(a, b) && a.bytes() == b.bytes() &&
                                 a.content == b.content;
                      }),
           "its catalogs come back byte for byte");
}

}  // namespace jetway::fuzz
