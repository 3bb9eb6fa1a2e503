#include "envelope/service_entry.h"

#include <algorithm>
#include <array>

#include "base/utf8.h"
#include "envelope/address.h"
#include "envelope/cursor.h"
#include "envelope/packer.h"

namespace jetway::envelope {

using base::Error;
using base::Result;

namespace {

Error bad(std::string detail) {
    return {"bad-hello", std::move(detail)};
}

constexpr std::array<std::pair<std::string_view, bool OwnValues::*>, 3> own_value_names = {
    {{"weight", &OwnValues::weight},
     {"version", &OwnValues::version},
     {"capabilities", &OwnValues::capabilities}}};

void mark_own(OwnValues& own, std::string_view name) {
    for (const auto& [known, flag] : own_value_names) {
        own.*flag = own.*flag || name == known;
    }
}

// Reads a key that stays on this machine, or skips an unknown one.
bool read_local_key(Cursor& cursor, std::string_view key, ServiceEntry& entry) {
    std::uint64_t slots = 0;
    if (Cursor number = cursor; key == "concurrency" && number.read_unsigned(slots)) {
        entry.concurrency = static_cast<std::uint32_t>(std::clamp<std::uint64_t>(slots, 1, 65'535));
    }
    std::uint32_t count = 0;
    if (Cursor list = cursor; key == "own" && list.read_array(count)) {
        for (std::string_view name; count > 0 && list.read_text(name); --count) {
            mark_own(entry.own, name);
        }
    }
    return cursor.skip();
}

Result<ServiceEntry> read_service(Cursor& cursor, bool sends_defaults) {
    ServiceEntry entry;
    std::string_view name;
    std::uint32_t keys = 0;
    if (cursor.read_text(name)) {
        entry.name = name;
    } else if (cursor.read_map(keys)) {
        for (std::uint32_t i = 0; i < keys; ++i) {
            std::string_view key;
            bool known = false;
            const bool has_key = cursor.read_text(key);
            if (has_key && key != "name" && cursor.read_nil()) {
                continue;
            }
            if (!has_key || !read_service_key(cursor, key, entry, known) ||
                (!known && !read_local_key(cursor, key, entry))) {
                return bad("a service's `" + std::string(key.substr(0, max_name)) +
                           "` is of the wrong type or out of its range");
            }
            if ((key == "weight" && entry.weight == 1 && !sends_defaults) ||
                (key == "version" && entry.version.empty())) {
                mark_own(entry.own, key);
            }
        }
    } else {
        return bad("a service must be a name or a map");
    }
    if (!valid_name(entry.name)) {
        return bad(
            "a service's name has 1 to 128 of the characters A-Z a-z 0-9 . _ - and starts with a "
            "letter or digit");
    }
    if (!base::is_utf8(entry.version) ||
        !std::ranges::all_of(entry.capabilities,
                             [](const std::string& one) { return base::is_utf8(one); })) {
        return bad("a service's `version` and `capabilities` must be UTF-8 text");
    }
    if (reserved_name(entry.name)) {
        return bad("the name `" + entry.name + "` is reserved");
    }
    return entry;
}

}  // namespace

OwnValues OwnValues::of(const std::vector<std::string>& names) {
    OwnValues own;
    for (const std::string& name : names) {
        mark_own(own, name);
    }
    return own;
}

std::vector<std::string> OwnValues::names() const {
    std::vector<std::string> names;
    for (const auto& [name, flag] : own_value_names) {
        if (this->*flag) {
            names.emplace_back(name);
        }
    }
    return names;
}

bool read_short_text(Cursor& cursor, std::string& to) {
    std::string_view text;
    if (!cursor.read_text(text) || text.size() > max_short_text) {
        return false;
    }
    to = text;
    return true;
}

Result<std::vector<ServiceEntry>> read_services(Cursor& cursor, std::size_t max_services,
                                                bool sends_defaults) {
    std::uint32_t count = 0;
    if (!cursor.read_array(count)) {
        return bad("`services` must be an array");
    }
    if (count > max_services) {
        return bad("a connection can have at most " + std::to_string(max_services) + " services");
    }
    std::vector<ServiceEntry> services;
    for (std::uint32_t i = 0; i < count; ++i) {
        Result<ServiceEntry> service = read_service(cursor, sends_defaults);
        if (!service) {
            return service.error();
        }
        services.push_back(std::move(*service));
    }
    return services;
}

bool read_service_key(Cursor& cursor, std::string_view key, ServiceEntry& entry, bool& known) {
    known = true;
    if (key == "name") {
        return read_short_text(cursor, entry.name);
    }
    if (key == "version") {
        return read_short_text(cursor, entry.version);
    }
    if (key == "weight") {
        std::uint64_t weight = 0;
        if (!cursor.read_unsigned(weight) || weight < 1 || weight > max_weight) {
            return false;
        }
        entry.weight = static_cast<std::uint32_t>(weight);
        return true;
    }
    if (key == "capabilities") {
        std::uint32_t count = 0;
        if (!cursor.read_array(count) || count > max_capabilities) {
            return false;
        }
        entry.capabilities.clear();
        for (std::uint32_t i = 0; i < count; ++i) {
            std::string capability;
            if (!read_short_text(cursor, capability)) {
                return false;
            }
            entry.capabilities.push_back(std::move(capability));
        }
        return true;
    }
    known = false;
    return true;
}

std::size_t optional_service_keys(const ServiceEntry& entry) {
    return (entry.capabilities.empty() ? 0U : 1U) + (entry.version.empty() ? 0U : 1U) +
           (entry.weight == 1 ? 0U : 1U);
}

void append_service_keys(Packer& packer, const ServiceEntry& entry) {
    packer.text("name").text(entry.name);
    if (!entry.capabilities.empty()) {
        packer.text("capabilities").array(entry.capabilities.size());
        for (const std::string& capability : entry.capabilities) {
            packer.text(capability);
        }
    }
    if (!entry.version.empty()) {
        packer.text("version").text(entry.version);
    }
    if (entry.weight != 1) {
        packer.text("weight").number(entry.weight);
    }
}

void append_services(Packer& packer, const std::vector<ServiceEntry>& services) {
    packer.array(services.size());
    for (const ServiceEntry& service : services) {
        const std::vector<std::string> own = service.own.names();
        packer.map(1 + optional_service_keys(service) + (service.concurrency == 1 ? 0U : 1U) +
                   (own.empty() ? 0U : 1U));
        append_service_keys(packer, service);
        if (service.concurrency != 1) {
            packer.text("concurrency").number(service.concurrency);
        }
        if (!own.empty()) {
            packer.text("own").array(own.size());
            for (const std::string& name : own) {
                packer.text(name);
            }
        }
    }
}

}  // namespace jetway::envelope
