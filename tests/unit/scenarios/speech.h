// Speech: an ANNOUNCE as a line of text, with a semicolon between its parts.
//
//   full; c #1 cost 2; d #4 cost 3 hops 1; retracts e; catalog c 10.2: gpu-server, mp4 detached;
//   asks c #2 (255 hops left); wantFull
//
// #1 is a sequence number, and 10.2 is (incarnation, revision). Hops are written
// only if they differ from the cost.
#pragma once

#include <string>
#include <string_view>

#include "base/result.h"
#include "envelope/announce.h"

namespace jetway::scenarios {

// Long lists are shortened to their count.
std::string speech(const envelope::Announce& announce);
std::string catalog_speech(const envelope::CatalogEntries& services);

// Reads everything except the digest. The sender is set only if the text has `as NAME`.
// `unsaid …` names a route that is not in the message, but that the sender counts as
// announced. It is added to `unsaid`.
base::Result<envelope::Announce> read_speech(std::string_view text,
                                             std::vector<envelope::RouteEntry>& unsaid);

}  // namespace jetway::scenarios
