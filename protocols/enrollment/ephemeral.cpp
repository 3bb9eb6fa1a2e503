#include "protocols/enrollment/ephemeral.h"

#include <algorithm>

#include "base/in_quotes.h"
#include "base/spelling.h"
#include "envelope/digest.h"
#include "envelope/pattern.h"

namespace jetway::enrollment {

namespace {

constexpr std::string_view name_alphabet = "0123456789abcdefghjkmnpqrstvwxyz";
constexpr std::size_t name_hash_size = 9;
constexpr std::size_t name_checksum_size = 5;
constexpr std::size_t name_part_size = name_hash_size + name_checksum_size;

std::string hash_characters(const std::string& text, std::size_t count) {
    std::string characters;
    for (std::uint64_t hash = envelope::first_of_sha256(base::as_bytes(text));
         characters.size() < count; hash /= name_alphabet.size()) {
        characters += name_alphabet[hash % name_alphabet.size()];
    }
    return characters;
}

std::string with_checksum(const std::string& hash) {
    return hash + hash_characters("jetway.ephemeral/1 " + hash, name_checksum_size);
}

}  // namespace

base::Result<void> check_ephemeral_pattern(std::string_view pattern) {
    constexpr std::size_t fixed_size_max = 63 - name_part_size;
    if (envelope::valid_name_pattern(pattern) && std::ranges::count(pattern, '*') == 1 &&
        pattern.size() <= fixed_size_max + 1 && !pattern.starts_with('-') &&
        !pattern.ends_with('-') && pattern.find_first_of("._") == std::string_view::npos) {
        return {};
    }
    return base::Error{"usage", base::in_quotes(pattern) +
                                    ": ephemeral members need a pattern such as 'gpu-*', with one "
                                    "`*` and up to " +
                                    std::to_string(fixed_size_max) +
                                    " letters, digits and inner hyphens"};
}

std::string ephemeral_name(const Invitation& invitation, std::string_view key) {
    std::string name = invitation.name;
    const std::string hash =
        hash_characters(invitation.salt + " " + std::string(key), name_hash_size);
    return name.replace(name.find('*'), 1, with_checksum(hash));
}

bool is_ephemeral_name(std::string_view name) {
    return name.size() >= name_part_size && ephemeral_pattern(name) != name;
}

std::string ephemeral_pattern(std::string_view name) {
    const std::string lower = base::lower_case(name);
    for (std::size_t at = 0; at + name_part_size <= lower.size(); ++at) {
        const std::string part = lower.substr(at, name_part_size);
        if (part.find_first_not_of(name_alphabet) == std::string::npos &&
            part == with_checksum(part.substr(0, name_hash_size))) {
            return std::string(name).replace(at, name_part_size, "*");
        }
    }
    return std::string(name);
}

bool ends_soon(const Invitation& invitation, std::int64_t now) {
    constexpr std::int64_t day = std::int64_t{24} * 3'600;
    const std::int64_t span = invitation.expires - invitation.made;
    return span >= day && invitation.uses >= 10 &&
           (invitation.expires - now < std::min(span / 10, 14 * day) ||
            invitation.all_uses_left() <= invitation.uses / 10);
}

}  // namespace jetway::enrollment
