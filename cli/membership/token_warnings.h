// Warns of tokens whose holder can choose a name that an access rule spells out.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "envelope/access.h"
#include "protocols/enrollment/invitation.h"

namespace jetway::cli {

// The beginning of a token's ID, as commands show it.
std::string short_token_id(const std::string& token);

// `invitations` are by the ID of their token.
std::vector<std::string> token_warnings(
    const std::map<std::string, enrollment::Invitation>& invitations,
    const std::vector<envelope::AccessRule>& rules);

}  // namespace jetway::cli
