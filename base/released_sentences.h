// The sentences by which older routers and libraries say what newer ones say by a field. They stay as
// they are when today's messages are reworded. No other code decides by the text of an error.
#pragma once

#include <string_view>

#include "base/cause.h"

namespace jetway::base {

// Routers up to 0.3.0 recognise a routine GOODBYE by this text, so it is still sent.
inline constexpr std::string_view deployment_changed = "the deployment has changed";

// For routers up to 0.5.0. The rows of `refusals` have no cause in any release, so their sentences
// must keep the words that this looks for.
Cause cause_of_old_sentence(std::string_view why);
bool is_old_refusal_of_uninvited(std::string_view why);
// No release has a field for this.
bool is_untrusted_revocation(std::string_view why);
// These two are for routers before 0.3.0.
bool is_old_revocation(std::string_view why, const std::string& machine);
bool is_old_storage_refusal(std::string_view why);
// These two are for routers and libraries up to 0.3.0.
bool is_old_link_drop(std::string_view why);
bool is_old_given_up(std::string_view message);

}  // namespace jetway::base
