// Divides the uses of an ephemeral token between the issuer and its standby, so that each can admit
// members without the other. Each one stores the result before the other hears of it.
#pragma once

#include <optional>

#include "protocols/enrollment/invitation.h"

namespace jetway::enrollment {

// The issuer's invitation after a report of the standby, which may not have this one yet.
Invitation settled_at_issuer(Invitation own, const std::optional<Invitation>& of_standby,
                             const std::string& copy_id);
// The standby's invitation after it has got that of the issuer.
Invitation settled_at_standby(const std::optional<Invitation>& own, const Invitation& of_issuer,
                              const std::string& copy_id);
// The invitation of an issuer that was restored from a backup, which is older than the standby's copy.
Invitation recovered_at_issuer(const std::optional<Invitation>& own, const Invitation& of_standby);
// The other machine is gone, and may have used its share.
Invitation without_share(Invitation own);

}  // namespace jetway::enrollment
