#include "protocols/enrollment/invitation.h"

#include <nlohmann/json.hpp>

#include "base/in_quotes.h"
#include "base/spelling.h"
#include "envelope/address.h"
#include "envelope/json.h"
#include "envelope/pattern.h"

namespace jetway::enrollment {

std::string invitation_text(const Invitation& invitation) {
    return envelope::write_json({{"format", 1},
                                 {"name", invitation.name},
                                 {"expires", invitation.expires},
                                 {"usesLeft", invitation.uses_left},
                                 {"hosts", invitation.hosts},
                                 {"lastUse", invitation.last_use}}) +
           "\n";
}

base::Result<Invitation> parse_invitation(std::string_view text) {
    base::Result<envelope::Json> json = envelope::parse_json(text);
    if (json && json->is_object()) {
        envelope::Json& fields = *json;
        if (fields["format"] == 1 && fields["name"].is_string() &&
            fields["expires"].is_number_unsigned() && fields["usesLeft"].is_number_unsigned()) {
            Invitation invitation{fields["name"], fields["expires"], fields["usesLeft"]};
            for (const envelope::Json& host : fields["hosts"]) {
                if (host.is_string()) {
                    invitation.hosts.push_back(host.get<std::string>());
                }
            }
            if (fields["lastUse"].is_string()) {
                invitation.last_use = fields["lastUse"].get<std::string>();
            }
            if (envelope::valid_name_pattern(invitation.name) && invitation.expires >= 0) {
                return invitation;
            }
        }
    }
    return base::Error{"damaged", "the file of this invitation is damaged"};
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

base::Result<std::string> admit(const Invitation& invitation, std::string_view asked,
                                std::string_view host, std::int64_t now) {
    const std::string remedy = ": get a new one with `jetway invite`";
    if (invitation.uses_left == 0) {
        return base::Error{"forbidden", "the token has been used" + remedy};
    }
    if (now >= invitation.expires) {
        return base::Error{"forbidden", "the token has expired" + remedy};
    }
    const bool is_pattern = invitation.name.find('*') != std::string::npos;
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
