#include "envelope/catalog_service.h"

#include <array>

#include "envelope/address.h"
#include "envelope/instance_address.h"
#include "envelope/packer.h"

namespace jetway::envelope {

namespace {

constexpr std::array<std::string_view, 5> health_names = {"up", "detached", "unhealthy", "draining",
                                                          "standby"};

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
    if (key == "reason") {
        return read_printable(cursor, entry.reason, max_reason, true);
    }
    if (key == "policy") {
        return read_printable(cursor, entry.policy, max_policy, true);
    }
    if (key == "policyRevision") {
        return cursor.read_unsigned(entry.policy_revision) &&
               entry.policy_revision <= max_policy_revision;
    }
    if (key == "term" || key == "afterTerm") {
        std::uint64_t& term = key == "term" ? entry.primary.term : entry.primary.after;
        return cursor.read_unsigned(term) && term <= PrimaryTerm::most;
    }
    known = false;
    return true;
}

}  // namespace

std::string_view health_name(Health health) {
    return health_names[static_cast<std::size_t>(health)];
}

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

void append_catalog_service(base::Bytes& to, const CatalogService& entry) {
    Packer packer(to);
    if (entry.address == topic_address) {
        packer.map(2).text("name").text(entry.service.name).text("address").text(topic_address);
        return;
    }
    const bool is_standby = entry.health == Health::standby;
    const std::string_view reason = is_standby ? reason_standby : entry.reason;
    packer.map(3 + optional_service_keys(entry.service) + (entry.address.empty() ? 0U : 1U) +
               (reason.empty() ? 0U : 1U) + (entry.policy.empty() ? 0U : 2U) +
               (entry.primary.term == 0 ? 0U : 2U));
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
    if (entry.primary.term != 0) {
        packer.text("term").number(entry.primary.term);
        packer.text("afterTerm").number(entry.primary.after);
    }
}

}  // namespace jetway::envelope
