// Address: `service`, `service@machine`, `service@*`, `service@**` or `?capability`
// (docs/protocol.md, "Addresses").
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace jetway::envelope {

inline constexpr std::size_t max_name = 128;                  // characters
inline constexpr std::size_t max_address = 2 * max_name + 1;  // `service@machine`
inline constexpr std::string_view client_prefix = "client-";
// A router sends the messages that it keeps on its disk from this address, with its machine.
inline constexpr std::string_view keeper_prefix = "client-outbox@";

// The parts of an address, as views. They may be malformed.
struct Address {
    std::string_view service;
    std::string_view machine;  // empty if there is none; "*" means every machine

    bool everywhere() const {
        return (machine.size() == 1 && machine[0] == '*') || every_instance();
    }
    bool every_instance() const {
        return machine.size() == 2 && machine[0] == '*' && machine[1] == '*';
    }
};

// Splits at the first '@'. The machine is empty for `name`, and also for `name@`, which
// valid_address refuses.
Address split_address(std::string_view text);

// A connection can go to `mail:143` or `mail@machine:143`.
struct AddressAndPort {
    std::string_view address;  // the whole text if it doesn't end in a port
    std::uint16_t port = 0;
};
AddressAndPort split_port(std::string_view text);
// An instance with this capability takes connections at that port of its host, too.
std::string port_capability(std::uint16_t port);

// 1 to 128 characters of A-Z a-z 0-9 . _ -, the first a letter or digit.
bool valid_name(std::string_view name);

bool valid_address(std::string_view text);

// The capability in an address like `?type=transform`; empty for others.
inline std::string_view capability_of(std::string_view service) {
    return service.starts_with('?') ? service.substr(1) : std::string_view();
}

// True for names that no service can have: `router`, `echo`, and those that start with `client-`.
inline bool reserved_name(std::string_view name) {
    return name == "router" || name == "echo" || name.starts_with(client_prefix);
}

std::string make_address(std::string_view service, std::string_view machine);

}  // namespace jetway::envelope
