// The findings of `doctor` about servers with slots (docs/jobs.md). They come from one router's list
// of the mesh's services, because ephemeral members aren't asked for theirs.
#pragma once

#include "faces/console/doctor.h"

namespace jetway::console {

// It takes a row of `services`.
bool has_slots(const envelope::Json& instance);
bool lists_pool(const RouterAnswers& router, const std::string& name);

// Makes RouterAnswers::with_slots from the answer to `services`: a list of rows for each name.
envelope::Json services_with_slots(const envelope::Json& answer);
// Reports slots without a pool, and workers of another kind than most of their pool.
void find_server_mistakes(const std::vector<RouterAnswers>& routers, std::vector<Finding>& found);

}  // namespace jetway::console
