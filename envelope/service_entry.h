// ServiceEntry: describes a service in HELLO, ATTACH and catalogs. The functions here read it and
// write it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace jetway::envelope {

class Cursor;
class Packer;

inline constexpr std::uint32_t max_weight = 65'535;
inline constexpr std::size_t max_short_text = 512;  // bytes
inline constexpr std::uint32_t max_capabilities = 64;

// The values that an instance has set itself. The deployment file doesn't replace them, even if
// they equal the defaults.
struct OwnValues {
    bool weight = false;
    bool version = false;
    bool capabilities = false;

    // From and to the names of the values. Unknown names are ignored.
    static OwnValues of(const std::vector<std::string>& names);
    std::vector<std::string> names() const;

    friend bool operator==(const OwnValues&, const OwnValues&) = default;
};

struct ServiceEntry {
    std::string name;
    std::vector<std::string> capabilities;
    std::string version;       // may be empty
    std::uint32_t weight = 1;  // 1 to max_weight
    std::uint32_t concurrency = 1;  // its slots in a worker pool; catalogs leave it out
    OwnValues own{};                // catalogs leave it out

    friend bool operator==(const ServiceEntry&, const ServiceEntry&) = default;
};

// Reads a text of at most max_short_text bytes.
bool read_short_text(Cursor& cursor, std::string& to);

// Reads an array of services, each of them a name or a map. Errors have the code `bad-hello`;
// reserved names and more than `max_services` are errors. With `sends_defaults`, the client may
// write a weight of 1 that its program has not set.
base::Result<std::vector<ServiceEntry>> read_services(Cursor& cursor, std::size_t max_services,
                                                      bool sends_defaults = false);
void append_services(Packer& packer, const std::vector<ServiceEntry>& services);

// These three are for maps that also have other keys, as in a catalog. read_service_key reads the
// value of `key` if ServiceEntry has that key, and then sets `known`. It returns false if the value
// is wrong.
bool read_service_key(Cursor& cursor, std::string_view key, ServiceEntry& entry, bool& known);
// append_service_keys writes the name, and the other keys that don't have their default values.
// optional_service_keys returns the number of those other keys.
void append_service_keys(Packer& packer, const ServiceEntry& entry);
std::size_t optional_service_keys(const ServiceEntry& entry);

}  // namespace jetway::envelope
