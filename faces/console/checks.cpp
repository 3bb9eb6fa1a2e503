#include "faces/console/checks.h"

#include "base/units.h"
#include "envelope/address.h"
#include "faces/console/text.h"
#include "faces/console/words.h"

namespace jetway::console {

base::Result<void> check_destination(const std::string& text) {
    return envelope::valid_address(text) ? base::Result<void>()
                                         : usage(
                                               "expected service, service@machine or service@*, "
                                               "not " +
                                               escaped(text));
}

base::Result<void> check_one_machine(const std::string& text, const std::string& verb) {
    if (!envelope::valid_address(text)) {
        return usage("expected service or service@machine, not " + escaped(text));
    }
    return envelope::split_address(text).everywhere()
               ? usage(verb + " goes to one machine: name it, or leave @* out")
               : base::Result<void>();
}

base::Result<void> check_service(const std::string& text) {
    return envelope::valid_name(text) && !envelope::reserved_name(text)
               ? base::Result<void>()
               : usage("expected the name of a service, not " + escaped(text));
}

base::Result<void> read_number(const std::string& text, const std::string& what,
                               std::uint64_t least, std::uint64_t most, std::uint64_t& number) {
    if (text.empty()) {
        return {};
    }
    const base::Result<std::uint64_t> read = base::parse_count(text);
    if (!read || *read < least || *read > most) {
        return usage("expected how many " + what + ", from " + std::to_string(least) + " to " +
                     std::to_string(most) + ", not " + escaped(text));
    }
    number = *read;
    return {};
}

base::Result<void> read_duration(const std::string& text, base::Duration& duration) {
    if (text.empty()) {
        return {};
    }
    const base::Result<base::Duration> read = base::parse_duration(text);
    if (!read) {
        return usage(read.error().detail);
    }
    duration = *read;
    return {};
}

}  // namespace jetway::console
