// Warns of tokens that allow more than their maker may expect, or that some members would refuse.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "config/deployment.h"
#include "envelope/access.h"
#include "protocols/enrollment/invitation.h"

namespace jetway::cli {

// The beginning of a token's ID, as commands show it.
std::string short_token_id(const std::string& token);

// The options of `invite` that give these roles and limits, each after a blank, and quoted for a shell.
std::string invite_options_of(const envelope::Claims& claims);

// `invitations` are by the ID of their token.
std::vector<std::string> token_warnings(
    const std::map<std::string, enrollment::Invitation>& invitations,
    const std::vector<envelope::AccessRule>& rules);

// Asks the issuer's router which services an unconfined fleet could use, or which machines are too
// old for a confined one. Returns an empty text if there is nothing to say. Blocking.
std::string reach_warning(const enrollment::Invitation& invitation,
                          const config::MachineConfig& issuer);

}  // namespace jetway::cli
