// Appointment: the CA's statement of which machine is the issuer, and which is its standby
// (docs/production.md). It has the form of a revocation that covers nothing, so routers of every release
// store it and pass it on.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/result.h"
#include "envelope/records.h"

namespace jetway::enrollment {

struct Appointment {
    static constexpr std::size_t key_digits = 32;

    std::uint64_t promotions = 0;
    std::uint64_t serial = 0;
    std::string issuer{};
    std::string standby{};      // empty if there is none
    std::string standby_key{};  // the beginning of its key's hash, since a name can be given again
    std::uint64_t lifetime_seconds = 0;  // the issuer's `security.lifetime`

    bool is_standby(std::string_view machine, std::string_view key) const {
        return !standby.empty() && machine == standby && key.substr(0, key_digits) == standby_key;
    }
    Appointment with_standby(const std::string& machine, const std::string& key) const {
        return {promotions,      serial + 1, issuer, machine, key.substr(0, key_digits),
                lifetime_seconds};
    }
    Appointment promoted() const {
        return {promotions + 1, serial + 1, standby, {}, {}, lifetime_seconds};
    }

    // The greater one counts. So a promotion overrules all that the former issuer signs.
    friend auto operator<=>(const Appointment&, const Appointment&) = default;
};

// The result lacks its signature. Error `usage`: the two names are too long.
base::Result<envelope::Revocation> record_of(const Appointment& appointment);
std::optional<Appointment> read_appointment(const envelope::Revocation& record);

// A standby signs these numbered notices: an odd one withdraws its consent, and an even one gives it again.
envelope::Revocation consent_notice(const Appointment& appointment, std::uint64_t number);

}  // namespace jetway::enrollment
