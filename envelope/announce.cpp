#include "envelope/announce.h"

#include <algorithm>
#include <array>
#include <utility>

#include "envelope/address.h"
#include "envelope/cursor.h"
#include "envelope/digest.h"
#include "envelope/instance_address.h"
#include "envelope/packer.h"

namespace jetway::envelope {

namespace {

using base::Error;
using base::Result;

constexpr std::array<std::string_view, 5> health_names = {"up", "detached", "unhealthy", "draining",
                                                          "standby"};

constexpr std::array<std::string_view, 10> announce_keys = {
    "machineId", "incarnation", "full",     "more",        "wantFull",
    "digest",    "routes",      "catalogs", "catalogPart", "requests"};
constexpr std::array<std::string_view, 14> catalog_keys = {
    "machineId", "incarnation", "revision", "addresses", "stopping", "services", "started",
    "uptimeMs",  "calls",       "jobs",     "continues", "direct",   "filters",  "ownsJobs"};

bool read_name(Cursor& cursor, std::string& to) {
    std::string_view name;
    if (!cursor.read_text(name) || !valid_name(name)) {
        return false;
    }
    to = name;
    return true;
}

template <typename Number>
bool read_number(Cursor& cursor, Number& to, std::uint64_t most) {
    std::uint64_t value = 0;
    if (!cursor.read_unsigned(value) || value > most) {
        return false;
    }
    to = static_cast<Number>(value);
    return true;
}

bool read_tuple(Cursor& cursor, std::uint32_t elements) {
    std::uint32_t count = 0;
    return cursor.read_array(count) && count == elements;
}

bool read_route(Cursor& cursor, RouteEntry& route) {
    return read_tuple(cursor, 4) && read_name(cursor, route.machine_id) &&
           cursor.read_unsigned(route.sequence) && read_number(cursor, route.cost, infinity) &&
           read_number(cursor, route.hops, infinity);
}

bool read_request(Cursor& cursor, SequenceRequest& request) {
    return read_tuple(cursor, 3) && read_name(cursor, request.machine_id) &&
           cursor.read_unsigned(request.sequence) && read_number(cursor, request.hops_left, 255);
}

bool read_health(Cursor& cursor, Health& health) {
    std::string_view text;
    if (!cursor.read_text(text)) {
        return false;
    }
    for (std::size_t i = 0; i < health_names.size(); ++i) {
        if (text == health_names[i]) {
            health = static_cast<Health>(i);
            return health != Health::standby;
        }
    }
    return false;
}

// Reads printable ASCII that isn't empty. `blanks` allows single blanks between words.
bool read_printable(Cursor& cursor, std::string& to, std::size_t most, bool blanks) {
    std::string_view text;
    if (!cursor.read_text(text) || text.empty() || text.size() > most) {
        return false;
    }
    char before = ' ';
    for (const char c : text) {
        if (c < ' ' || c > '~' || (c == ' ' && (!blanks || before == ' '))) {
            return false;
        }
        before = c;
    }
    to = text;
    return before != ' ';
}

// Reads the value of a key that a service has only in catalogs. `known` is false for other keys.
bool read_catalog_key(Cursor& cursor, std::string_view key, CatalogService& entry, bool& known) {
    known = true;
    if (key == "instance") {
        return cursor.read_unsigned(entry.instance);
    }
    if (key == "health") {
        return read_health(cursor, entry.health);
    }
    if (key == "address") {
        return read_printable(cursor, entry.address, max_instance_address, false);
    }
    if (key == "ninep") {  // how older routers announce 9P servers: without 9p://
        const bool read = read_printable(cursor, entry.address, max_instance_address, false);
        entry.address.insert(0, entry.address.starts_with("unix:") ? "9p+" : "9p://");
        return read;
    }
    if (key == "reason") {
        return read_printable(cursor, entry.reason, max_reason, true);
    }
    if (key == "policy") {
        return read_printable(cursor, entry.policy, max_policy, true);
    }
    if (key == "policyRevision") {
        return read_number(cursor, entry.policy_revision, max_policy_revision);
    }
    known = false;
    return true;
}

bool read_role_proof(Cursor& cursor, base::Bytes& proof) {
    base::ByteView bytes;
    const bool is_whole = cursor.read_binary(bytes);
    proof.assign(bytes.begin(), bytes.end());
    return is_whole;
}

bool read_catalog_service(Cursor& cursor, CatalogService& entry) {
    std::uint32_t keys = 0;
    if (!cursor.read_map(keys)) {
        return false;
    }
    for (std::uint32_t i = 0; i < keys; ++i) {
        std::string_view key;
        if (!cursor.read_text(key)) {
            return false;
        }
        bool known = false;
        if (!read_catalog_key(cursor, key, entry, known) ||
            (!known && !read_service_key(cursor, key, entry.service, known)) ||
            (!known && !cursor.skip())) {
            return false;
        }
    }
    if (entry.health == Health::unhealthy && entry.reason == reason_standby) {
        entry.health = Health::standby;
        entry.reason.clear();
    }
    return valid_name(entry.service.name) && !reserved_name(entry.service.name);
}

// Reads an array. `read_element` reads each element.
template <typename Element, typename Read>
bool read_list(Cursor& cursor, std::vector<Element>& to, Read read_element,
               std::size_t count_max = SIZE_MAX) {
    std::uint32_t count = 0;
    if (!cursor.read_array(count) || count > count_max) {
        return false;
    }
    to.clear();
    for (std::uint32_t i = 0; i < count; ++i) {
        Element element;
        if (!read_element(cursor, element)) {
            return false;
        }
        to.push_back(std::move(element));
    }
    return true;
}

bool read_catalog_entry(Cursor& outer, Catalog& catalog) {
    base::ByteView raw;
    std::uint32_t keys = 0;
    if (!outer.read_raw(raw)) {
        return false;
    }
    Cursor cursor(raw);
    if (!cursor.read_map(keys)) {
        return false;
    }
    catalog.raw.assign(raw.begin(), raw.end());
    KeysSeen seen(catalog_keys);
    for (std::uint32_t i = 0; i < keys; ++i) {
        std::string_view key;
        if (!cursor.read_text(key)) {
            return false;
        }
        if (seen.again(key)) {
            return false;
        }
        const bool read =
            key == "machineId"     ? read_name(cursor, catalog.machine_id)
            : key == "incarnation" ? cursor.read_unsigned(catalog.incarnation)
            : key == "revision"    ? cursor.read_unsigned(catalog.revision)
            : key == "started"     ? cursor.read_unsigned(catalog.started)
            : key == "uptimeMs"    ? cursor.read_unsigned(catalog.uptime_ms)
            : key == "stopping"    ? cursor.read_boolean(catalog.stopping)
            : key == "calls"       ? cursor.read_boolean(catalog.calls)
            : key == "jobs"        ? cursor.read_boolean(catalog.jobs)
            : key == "ownsJobs"    ? cursor.read_boolean(catalog.owns_jobs)
            : key == "transfers"   ? cursor.read_boolean(catalog.transfers)
            : key == "waitMs"      ? cursor.read_unsigned(catalog.wait_ms)
            : key == "flows"       ? cursor.read_boolean(catalog.flows)
            : key == "topics"      ? cursor.read_boolean(catalog.takes_feeds)
            : key == "hidesKeys"   ? cursor.read_boolean(catalog.hides_keys)
            : key == "direct"      ? cursor.read_boolean(catalog.direct)
            : key == "filters"     ? cursor.read_boolean(catalog.filters)
            : key == "ephemeral"   ? cursor.read_boolean(catalog.ephemeral)
            : key == "farewell"    ? read_printable(cursor, catalog.farewell, max_farewell, true)
            : key == "limitsProof" ? read_role_proof(cursor, catalog.role_proof) &&
                                         !std::exchange(catalog.confined, true)
            : key == "roleProof" ? read_role_proof(cursor, catalog.role_proof)
            : key == "continues" ? cursor.read_unsigned(catalog.continues)
            : key == "services"  ? read_list(cursor, catalog.services, read_catalog_service)
            : key == "addresses" ? read_list(
                                       cursor, catalog.addresses,
                                       [](Cursor& from, std::string& address) {
                                           return read_printable(from, address,
                                                                   max_instance_address, false);
                                       },
                                       max_addresses)
                                 : cursor.skip();
        if (!read) {
            return false;
        }
    }
    const auto is_topic = [](const CatalogService& one) { return one.address == topic_address; };
    std::ranges::copy_if(catalog.services, std::back_inserter(catalog.topics), is_topic);
    std::erase_if(catalog.services, is_topic);
    return !catalog.machine_id.empty();
}

bool read_part(Cursor& cursor, CatalogPart& part) {
    base::ByteView bytes;
    if (!read_tuple(cursor, 3) || !cursor.read_unsigned(part.size) ||
        !cursor.read_unsigned(part.offset) || !cursor.read_binary(bytes) || bytes.empty() ||
        part.offset > part.size || bytes.size() > part.size - part.offset) {
        return false;
    }
    part.bytes.assign(bytes.begin(), bytes.end());
    return true;
}

bool read_digest(Cursor& cursor, std::uint64_t& digest) {
    base::ByteView bytes;
    if (!cursor.read_binary(bytes) || bytes.size() != 8) {
        return false;
    }
    digest = base::read_be<std::uint64_t>(bytes.data());
    return true;
}

bool read_key(Cursor& cursor, std::string_view key, Announce& announce) {
    if (key == "machineId") {
        return read_name(cursor, announce.machine_id);
    }
    if (key == "incarnation") {
        return cursor.read_unsigned(announce.incarnation);
    }
    if (key == "full") {
        return cursor.read_boolean(announce.full);
    }
    if (key == "more") {
        return cursor.read_boolean(announce.more);
    }
    if (key == "wantFull") {
        return cursor.read_boolean(announce.want_full);
    }
    if (key == "digest") {
        return read_digest(cursor, announce.digest);
    }
    if (key == "routes") {
        return read_list(cursor, announce.routes, read_route);
    }
    if (key == "catalogs") {
        return read_list(cursor, announce.catalogs, read_catalog_entry);
    }
    if (key == "catalogPart") {
        return read_part(cursor, announce.part.emplace());
    }
    if (key == "requests") {
        return read_list(cursor, announce.requests, read_request);
    }
    return cursor.skip();
}

void append_route(Packer& packer, const RouteEntry& route) {
    packer.array(4)
        .text(route.machine_id)
        .number(route.sequence)
        .number(route.cost)
        .number(route.hops);
}

}  // namespace

std::string_view health_name(Health health) {
    return health_names[static_cast<std::size_t>(health)];
}

Result<Announce> read_announce(base::ByteView body) {
    Announce announce;
    Cursor cursor(body);
    std::uint32_t keys = 0;
    if (!cursor.read_map(keys)) {
        return Error{"bad-announce", "ANNOUNCE must be a map"};
    }
    bool has_digest = false;
    KeysSeen seen(announce_keys);
    for (std::uint32_t i = 0; i < keys; ++i) {
        std::string_view key;
        if (!cursor.read_text(key)) {
            return Error{"bad-announce", "a key of ANNOUNCE must be str"};
        }
        if (seen.again(key)) {
            return Error{"bad-announce", "ANNOUNCE's `" + std::string(key) + "` comes twice"};
        }
        has_digest = has_digest || key == "digest";
        if (!read_key(cursor, key, announce)) {
            return Error{"bad-announce",
                         "ANNOUNCE's `" + std::string(key.substr(0, max_name)) +
                             "` is of the wrong type, cut short or out of its range"};
        }
    }
    if (!cursor.at_end() || announce.machine_id.empty() || !has_digest) {
        return Error{"bad-announce", "ANNOUNCE must be one map and needs `machineId` and `digest`"};
    }
    return announce;
}

Result<Catalog> read_catalog(base::ByteView raw) {
    Cursor cursor(raw);
    Catalog catalog;
    if (!read_catalog_entry(cursor, catalog) || !cursor.at_end()) {
        return Error{"bad-announce", "a catalog that came in parts can't be read"};
    }
    return catalog;
}

void append_announce(base::Bytes& to, const Announce& announce) {
    Packer packer(to);
    packer.map(3U + (announce.full ? 1U : 0U) + (announce.more ? 1U : 0U) +
               (announce.want_full ? 1U : 0U) + (announce.routes.empty() ? 0U : 1U) +
               (announce.catalogs.empty() ? 0U : 1U) + (announce.part ? 1U : 0U) +
               (announce.requests.empty() ? 0U : 1U));
    packer.text("machineId").text(announce.machine_id);
    packer.text("incarnation").number(announce.incarnation);
    if (announce.full) {
        packer.text("full").boolean(true);
    }
    if (announce.more) {
        packer.text("more").boolean(true);
    }
    if (announce.want_full) {
        packer.text("wantFull").boolean(true);
    }
    std::array<std::uint8_t, 8> digest;
    base::write_be(digest.data(), announce.digest);
    packer.text("digest").binary(digest);
    if (!announce.routes.empty()) {
        packer.text("routes").array(announce.routes.size());
        for (const RouteEntry& route : announce.routes) {
            append_route(packer, route);
        }
    }
    if (!announce.catalogs.empty()) {
        packer.text("catalogs").array(announce.catalogs.size());
        for (const Catalog& catalog : announce.catalogs) {
            packer.raw(catalog.raw);
        }
    }
    if (announce.part) {
        packer.text("catalogPart").array(3);
        packer.number(announce.part->size).number(announce.part->offset);
        packer.binary(announce.part->bytes);
    }
    if (!announce.requests.empty()) {
        packer.text("requests").array(announce.requests.size());
        for (const SequenceRequest& request : announce.requests) {
            packer.array(3)
                .text(request.machine_id)
                .number(request.sequence)
                .number(request.hops_left);
        }
    }
}

std::string as_printable(std::string_view text, std::size_t most) {
    std::string printable;
    for (const char c : text.substr(0, most)) {
        if (c != ' ') {
            printable += c < ' ' || c > '~' ? '?' : c;
        } else if (!printable.empty() && printable.back() != ' ') {
            printable += c;
        }
    }
    if (printable.ends_with(' ')) {
        printable.pop_back();
    }
    return printable;
}

base::Bytes make_catalog_raw(const Catalog& catalog) {
    base::Bytes raw;
    Packer packer(raw);
    packer.map(4U + (catalog.addresses.empty() ? 0U : 1U) + (catalog.stopping ? 1U : 0U) +
               (catalog.started != 0 ? 2U : 0U) + (catalog.calls ? 1U : 0U) +
               (catalog.jobs ? 1U : 0U) + (catalog.continues != 0 ? 1U : 0U) +
               (catalog.direct ? 1U : 0U) + (catalog.filters ? 1U : 0U) +
               (catalog.owns_jobs ? 1U : 0U) + (catalog.transfers ? 1U : 0U) +
               (catalog.ephemeral ? 1U : 0U) + (catalog.takes_feeds ? 1U : 0U) +
               (catalog.role_proof.empty() && !catalog.confined ? 0U : 1U) +
               (catalog.farewell.empty() ? 0U : 1U) + (catalog.flows ? 1U : 0U) +
               (catalog.wait_ms != 0 ? 1U : 0U) + (catalog.hides_keys ? 1U : 0U));
    packer.text("machineId").text(catalog.machine_id);
    packer.text("incarnation").number(catalog.incarnation);
    packer.text("revision").number(catalog.revision);
    if (catalog.started != 0) {
        packer.text("started").number(catalog.started);
        packer.text("uptimeMs").number(catalog.uptime_ms);
    }
    if (catalog.calls) {
        packer.text("calls").boolean(true);
    }
    if (catalog.jobs) {
        packer.text("jobs").boolean(true);
    }
    if (catalog.continues != 0) {
        packer.text("continues").number(catalog.continues);
    }
    if (catalog.owns_jobs) {
        packer.text("ownsJobs").boolean(true);
    }
    if (catalog.transfers) {
        packer.text("transfers").boolean(true);
    }
    if (catalog.wait_ms != 0) {
        packer.text("waitMs").number(catalog.wait_ms);
    }
    if (catalog.flows) {
        packer.text("flows").boolean(true);
    }
    if (catalog.takes_feeds) {
        packer.text("topics").boolean(true);
    }
    if (catalog.hides_keys) {
        packer.text("hidesKeys").boolean(true);
    }
    if (catalog.ephemeral) {
        packer.text("ephemeral").boolean(true);
    }
    // Older routers can't verify a confined member's certificate, and would count a false proof.
    if (!catalog.role_proof.empty() || catalog.confined) {
        packer.text(catalog.confined ? "limitsProof" : "roleProof").binary(catalog.role_proof);
    }
    if (!catalog.farewell.empty()) {
        packer.text("farewell").text(catalog.farewell);
    }
    if (catalog.direct) {
        packer.text("direct").boolean(true);
    }
    if (catalog.filters) {
        packer.text("filters").boolean(true);
    }
    if (catalog.stopping) {
        packer.text("stopping").boolean(true);
    }
    if (!catalog.addresses.empty()) {
        packer.text("addresses").array(catalog.addresses.size());
        for (const std::string& address : catalog.addresses) {
            packer.text(address);
        }
    }
    packer.text("services").array(catalog.services.size() + catalog.topics.size());
    for (const CatalogService& entry : catalog.services) {
        const bool is_standby = entry.health == Health::standby;
        const std::string_view reason = is_standby ? reason_standby : entry.reason;
        packer.map(3 + optional_service_keys(entry.service) + (entry.address.empty() ? 0U : 1U) +
                   (reason.empty() ? 0U : 1U) + (entry.policy.empty() ? 0U : 2U));
        append_service_keys(packer, entry.service);
        packer.text("instance").number(entry.instance);
        packer.text("health").text(health_name(is_standby ? Health::unhealthy : entry.health));
        if (!entry.address.empty()) {
            packer.text("address").text(entry.address);
        }
        if (!reason.empty()) {
            packer.text("reason").text(reason);
        }
        if (!entry.policy.empty()) {
            packer.text("policy").text(entry.policy);
            packer.text("policyRevision").number(entry.policy_revision);
        }
    }
    for (const CatalogService& entry : catalog.topics) {
        packer.map(2).text("name").text(entry.service.name).text("address").text(topic_address);
    }
    return raw;
}

std::size_t most_catalog_bytes(const ServiceEntry& service) {
    constexpr std::size_t head = 3;       // of a str or an array with up to 65,535 elements
    constexpr std::size_t always = 41;    // the map, `name`, `instance` and `health`
    constexpr std::size_t optional = 31;  // `capabilities`, `version` and `weight`
    std::size_t bytes = always + head + service.name.size();
    if (optional_service_keys(service) > 0) {
        bytes += optional + head + service.version.size();
    }
    for (const std::string& capability : service.capabilities) {
        bytes += head + capability.size();
    }
    return bytes;
}

std::uint64_t route_digest(const RouteEntry& route) {
    base::Bytes bytes;
    Packer packer(bytes);
    append_route(packer, route);
    return first_of_sha256(bytes);
}

std::uint64_t catalog_digest(std::string_view machine_id, std::uint64_t incarnation,
                             std::uint64_t revision) {
    base::Bytes bytes;
    Packer(bytes).array(3).text(machine_id).number(incarnation).number(revision);
    return first_of_sha256(bytes);
}

}  // namespace jetway::envelope
