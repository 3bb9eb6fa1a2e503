#include "protocols/names/address_book.h"

#include <algorithm>
#include <utility>

#include "base/fnv.h"
#include "base/text_decoder.h"

namespace jetway::names {

std::optional<std::uint32_t> AddressBook::address_of(std::string_view name) {
    if (const auto known = addresses_.find(name); known != addresses_.end()) {
        gone_.erase(known->second);
        return known->second;
    }
    if (names_.size() >= std::min<std::size_t>(most, range_.size() / 2)) {
        return std::nullopt;
    }
    // The same name gets the same address on every machine, unless another name has it.
    std::uint32_t place = base::fnv32(name);
    while (!add(name, range_.first | (place & ~range_.mask()))) {
        ++place;
    }
    return addresses_.at(name);
}

// Returns false if another name has the address, or if no name may have it.
bool AddressBook::add(std::string_view name, std::uint32_t address) {
    const std::uint32_t last = address & 0xffU;
    if (!range_.has(address) || last == 0 || last == 255 || addresses_.contains(name)) {
        return false;
    }
    const auto [entry, is_new] = names_.try_emplace(address, name);
    if (is_new) {
        addresses_.emplace(entry->second, address);
    }
    return is_new;
}

const std::string* AddressBook::name_at(std::uint32_t address) const {
    const auto found = names_.find(address);
    return found == names_.end() ? nullptr : &found->second;
}

bool AddressBook::release(const std::function<bool(const std::string& name)>& is_gone) {
    const std::set<std::uint32_t> before = std::exchange(gone_, {});
    const auto is_released = [&](const auto& one) {
        if (!is_gone(one.second)) {
            return false;
        }
        if (!before.contains(one.first)) {
            gone_.insert(one.first);
            return false;
        }
        addresses_.erase(one.second);
        return true;
    };
    return std::erase_if(names_, is_released) > 0;
}

std::string AddressBook::text() const {
    std::string text;
    for (const auto& [address, name] : names_) {
        text += base::ipv4_text(address) + " " + name + "\n";
    }
    return text;
}

void AddressBook::read(std::string_view text) {
    while (!text.empty() && names_.size() < most) {
        const std::string_view line = base::take_line(text);
        const std::size_t space = line.find(' ');
        if (space == std::string_view::npos) {
            continue;
        }
        if (const auto address = base::parse_ipv4(line.substr(0, space))) {
            add(line.substr(space + 1), *address);
        }
    }
}

}  // namespace jetway::names
