// Each file that Jetway stores names the release that has written it. So a later release can tell
// how the file was meant. Earlier releases ignore both forms.
#pragma once

namespace jetway::base {

inline constexpr const char* written_by_key = "writtenBy";  // its value is JETWAY_VERSION
// It has no blank, so that no reader takes it for a row.
inline constexpr const char* written_by_line = "#writtenBy=" JETWAY_VERSION "\n";

}  // namespace jetway::base
