// Saves the rows of a damaged outbox. SQLite can't find a row if any page on the way to it is damaged, so
// this reads the pages one by one (https://sqlite.org/fileformat.html), and trusts only the checksums.
#pragma once

#include "base/result.h"

namespace jetway::daemon {

// Replaces the file by one with all rows that can be read, and with router::outbox::salvage_key. The
// damaged file stays beside it. It blocks.
base::Result<void> salvage_outbox(const std::string& path, const std::string& why);

}  // namespace jetway::daemon
