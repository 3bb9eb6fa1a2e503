// What `topics` prints, and what `doctor` finds, in a router's answer to `topics`.
#pragma once

#include <string>
#include <vector>

#include "faces/console/doctor.h"

namespace jetway::console {

// `name` is the one that was asked for, or empty.
std::string topics_text(const envelope::Json& answer, const std::string& name, bool colour);

// Tells from a router's `status` whether `doctor` needs its `topics`.
bool may_have_topic_troubles(const envelope::Json& status);
// Reports recent drops and evictions, and wants that keep failing. Replaced values are normal.
void find_topic_troubles(const RouterAnswers& router, std::vector<Finding>& found);
// The JSON of `doctor` for a reader who may not see filters.
envelope::Json without_filters(envelope::Json doctor);

}  // namespace jetway::console
