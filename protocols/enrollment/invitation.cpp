#include "protocols/enrollment/invitation.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/in_quotes.h"
#include "base/spelling.h"
#include "base/written_by.h"
#include "envelope/address.h"
#include "envelope/claims.h"
#include "envelope/digest.h"
#include "envelope/json.h"
#include "envelope/pattern.h"
#include "protocols/enrollment/ephemeral.h"
#include "protocols/enrollment/token.h"

namespace jetway::enrollment {

namespace {

// These return false if the value has the wrong type.
bool read_value(const envelope::Json& value, std::string& to) {
    to = value.is_string() ? value.get<std::string>() : "";
    return value.is_string();
}

bool read_value(const envelope::Json& value, bool& to) {
    to = value == true;
    return value.is_boolean();
}

bool read_value(const envelope::Json& value, std::uint64_t& to) {
    to = value.is_number_unsigned() ? value.get<std::uint64_t>() : 0;
    return value.is_number_unsigned();
}

bool read_value(const envelope::Json& value, std::int64_t& to) {
    to = value.is_number_unsigned() ? value.get<std::int64_t>() : -1;
    return to >= 0;
}

bool read_value(const envelope::Json& value, Invitation::Use& to) {
    return value.is_array() && value.size() == 2 && read_value(value[0], to.digest) &&
           read_value(value[1], to.time);
}

template <typename T>
bool read_value(const envelope::Json& value, std::vector<T>& to) {
    return value.is_array() && std::all_of(value.begin(), value.end(), [&to](const auto& one) {
               return read_value(one, to.emplace_back());
           });
}

bool read_value(const envelope::Json& value, std::optional<envelope::Limits>& to) {
    return value.contains("offer") && value.contains("call") &&
           read_value(value["offer"], to.emplace().offer) && read_value(value["call"], to->call) &&
           check_limits(*to);
}

bool read_value(const envelope::Json& value, Invitation::Share& to) {
    return value.is_array() && value.size() == 4 && read_value(value[0], to.copy_id) &&
           read_value(value[1], to.given) && read_value(value[2], to.taken) &&
           read_value(value[3], to.left_there);
}

bool read_fields(envelope::Json& fields, Invitation& to) {
    const auto optional = [&fields](const char* key, auto& field) {
        return !fields.contains(key) || read_value(fields[key], field);
    };
    return (fields["format"] == 1 || fields["format"] == 2 ||
            (fields["format"] == 3 && read_value(fields["limits"], to.limits))) &&
           read_value(fields["name"], to.name) && read_value(fields["expires"], to.expires) &&
           read_value(fields["usesLeft"], to.uses_left) && optional("hosts", to.hosts) &&
           optional("roles", to.roles) && optional("ephemeral", to.is_ephemeral) &&
           optional("uses", to.uses) && optional("salt", to.salt) &&
           optional("cancelled", to.is_cancelled) && optional("lastRenewal", to.last_renewal) &&
           optional("recentUses", to.recent_uses) && optional("lifetime", to.lifetime) &&
           optional("made", to.made) && optional("share", to.share) &&
           optional("caHash", to.ca_hash) && optional("addresses", to.addresses) &&
           optional("hasSeeds", to.has_seeds);
}

}  // namespace

std::string why_outdated(const Invitation& invitation, const TokenNeeds& needs) {
    if (!invitation.ca_hash.empty() && !Token{.ca_hash = invitation.ca_hash}.is_for_ca(needs.ca)) {
        return "is for an earlier ca.pem, so no machine can join with it";
    }
    bool has_issuer = !invitation.has_seeds;
    bool has_standby = invitation.addresses.empty() && invitation.made >= needs.standby_since;
    for (const std::string& address : invitation.addresses) {
        if (std::ranges::count(needs.of_standby, address) > 0) {
            has_standby = true;
        } else if (std::ranges::count(needs.of_issuer, address) > 0) {
            has_issuer = true;
        }
    }
    if (!has_issuer) {
        return "has none of the issuer's present addresses";
    }
    return has_standby || needs.of_standby.empty() || !invitation.is_ephemeral
               ? ""
               : "lacks the standby's address, so no machine can join with it while the issuer is "
                 "off";
}

std::string token_id(std::string_view secret) {
    return envelope::sha256_hex(base::as_bytes(secret));
}

std::string invitation_text(const Invitation& invitation) {
    envelope::Json recent = envelope::Json::array();
    for (const Invitation::Use& use : invitation.recent_uses) {
        recent.push_back({use.digest, use.time});
    }
    // Releases before 0.3.0 would ignore these fields, but they refuse format 2.
    const bool is_new =
        invitation.is_ephemeral || !invitation.roles.empty() || invitation.is_cancelled;
    envelope::Json fields{{"format", is_new ? 2 : 1},
                          {"name", invitation.name},
                          {"expires", invitation.expires},
                          {"usesLeft", invitation.uses_left},
                          {"hosts", invitation.hosts},
                          {"roles", invitation.roles},
                          {"ephemeral", invitation.is_ephemeral},
                          {"uses", invitation.uses},
                          {"salt", invitation.salt},
                          {"cancelled", invitation.is_cancelled},
                          {"lastRenewal", invitation.last_renewal},
                          {"recentUses", std::move(recent)},
                          {base::written_by_key, JETWAY_VERSION}};
    fields["lifetime"] = invitation.lifetime;
    fields["made"] = invitation.made;
    if (!invitation.addresses.empty()) {
        fields["caHash"] = invitation.ca_hash;
        fields["addresses"] = invitation.addresses;
        fields["hasSeeds"] = invitation.has_seeds;
    }
    if (const Invitation::Share& share = invitation.share; !share.copy_id.empty()) {
        fields["share"] = {share.copy_id, share.given, share.taken, share.left_there};
    }
    if (invitation.limits) {  // 0.3.0 would ignore them, but it refuses format 3
        fields["format"] = 3;
        fields["limits"] = {{"offer", invitation.limits->offer}, {"call", invitation.limits->call}};
    }
    return envelope::write_json(fields) + "\n";
}

base::Result<Invitation> parse_invitation(std::string_view text) {
    base::Result<envelope::Json> json = envelope::parse_json(text);
    Invitation invitation;
    if (json && json->is_object() && read_fields(*json, invitation) &&
        envelope::valid_name_pattern(invitation.name) && checked_roles(invitation.roles) &&
        (!invitation.is_ephemeral || check_ephemeral_pattern(invitation.name))) {
        invitation.roles = *checked_roles(invitation.roles);
        return invitation;
    }
    return base::Error{"damaged", "the file of this invitation is damaged"};
}

base::Result<std::vector<std::string>> checked_roles(std::vector<std::string> roles) {
    std::ranges::sort(roles);
    roles.erase(std::unique(roles.begin(), roles.end()), roles.end());
    if (const auto bad = std::ranges::find_if_not(roles, envelope::valid_role);
        bad != roles.end()) {
        return base::Error{
            "usage",
            base::in_quotes(*bad) +
                " is no role: expected 1 to 63 of a-z 0-9 . _ -, beginning with a letter or digit"};
    }
    if (roles.size() > envelope::Claims::roles_max) {
        return base::Error{"usage", "a machine can have at most " +
                                        std::to_string(envelope::Claims::roles_max) + " roles"};
    }
    return roles;
}

base::Result<void> check_limits(const envelope::Limits& limits) {
    for (const std::vector<std::string>* list : {&limits.offer, &limits.call}) {
        if (list->size() > envelope::Limits::patterns_max) {
            return base::Error{"usage", "a token can have --offer and --call at most " +
                                            std::to_string(envelope::Limits::patterns_max) +
                                            " times each: use patterns"};
        }
        for (const std::string& pattern : *list) {
            if (!envelope::valid_name_pattern(pattern) || envelope::reserved_name(pattern)) {
                return base::Error{"usage", base::in_quotes(pattern) +
                                                ": expected one service, or a pattern such as "
                                                "'render-*'. For several, repeat the option"};
            }
        }
    }
    return {};
}

base::Result<void> check_machine_name(std::string_view name) {
    if (!envelope::valid_name(name)) {
        return base::Error{"usage", base::in_quotes(name) +
                                        " is no machine name: expected 1 to 128 of A-Z a-z 0-9 . _ "
                                        "-, beginning with a letter or digit"};
    }
    if (base::lower_case(name) == "ca") {
        return base::Error{"usage", "a machine can't be named `ca`: the CA's files have that name"};
    }
    return {};
}

base::Result<void> check_is_open(const Invitation& invitation, std::int64_t now) {
    const auto closed = [](const std::string& why) {
        return base::Error{"forbidden", why + ": get a new one with `jetway invite`",
                           base::Cause::of(base::cause::not_invited)};
    };
    if (invitation.is_cancelled) {
        return closed("the token was cancelled");
    }
    if (invitation.all_uses_left() == 0) {
        return closed("the token has been used");
    }
    if (now >= invitation.expires) {
        return closed("the token has expired");
    }
    if (invitation.is_restored) {
        return closed("the issuer was restored from a backup, so the token may have been used");
    }
    return {};
}

base::Result<std::string> admit(const Invitation& invitation, std::string_view asked,
                                std::string_view host, std::int64_t now) {
    const base::Result<void> open = check_is_open(invitation, now);
    return open ? choose_name(invitation, asked, host) : open.error();
}

base::Result<std::string> choose_name(const Invitation& invitation, std::string_view asked,
                                      std::string_view host) {
    const bool is_pattern = invitation.is_pattern();
    const std::string name(!asked.empty() ? asked : is_pattern ? host : invitation.name);
    if (!envelope::matches(invitation.name, name.substr(0, envelope::max_address))) {
        return base::Error{"forbidden", "the token is for " + base::in_quotes(invitation.name) +
                                            ", not for " + base::in_quotes(name) +
                                            (is_pattern ? ": choose a name with --machine" : "")};
    }
    if (const base::Result<void> valid = check_machine_name(name); !valid) {
        return base::Error{"forbidden", valid.error().detail};
    }
    return name;
}

}  // namespace jetway::enrollment
