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

struct ServiceEntry {
    std::string name;
    std::vector<std::string> capabilities;
    std::string version;       // may be empty
    std::uint32_t weight = 1;  // 1 to max_weight
    std::uint32_t concurrency = 1;  // its slots in a worker pool; catalogs leave it out

    friend bool operator==(const ServiceEntry&, const ServiceEntry&) = default;
};

// Reads a text of at most max_short_text bytes.
bool read_short_text(Cursor& cursor, std::string& to);

// Reads an array of services, each of them a name or a map. Errors have the code `bad-hello`;
// reserved names and more than `max_services` are errors.
base::Result<std::vector<ServiceEntry>> read_services(Cursor& cursor, std::size_t max_services);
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
