// AddressBook: gives each name an IPv4 address of its own from a range, and remembers it. So a
// program that has kept the address of a service still reaches the same one later.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "base/ipv4.h"

namespace jetway::names {

class AddressBook {
public:
    static constexpr std::size_t most = 65'536;  // names

    explicit AddressBook(base::Ipv4Range range) : range_(range) {}

    // The address of a name. A new name gets one. Nothing if the book is full.
    std::optional<std::uint32_t> address_of(std::string_view name);
    bool has(std::string_view name) const { return addresses_.contains(name); }
    // The name that has this address, or nullptr.
    const std::string* name_at(std::uint32_t address) const;
    std::size_t size() const { return names_.size(); }
    const base::Ipv4Range& range() const { return range_; }

    // Releases the addresses of the names that are gone at this call and at the one before it.
    // Returns true if there were any.
    bool release(const std::function<bool(const std::string& name)>& is_gone);

    // One line for each name: "127.200.1.2 db".
    std::string text() const;
    // Adds the lines of such a text. Lines that don't fit are left out.
    void read(std::string_view text);

private:
    bool add(std::string_view name, std::uint32_t address);

    base::Ipv4Range range_;
    std::map<std::uint32_t, std::string> names_;
    std::map<std::string_view, std::uint32_t> addresses_;  // the keys are in `names_`
    std::set<std::uint32_t> gone_;                         // at the last release()
};

}  // namespace jetway::names
