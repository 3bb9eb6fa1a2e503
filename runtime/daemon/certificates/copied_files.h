// Reads and writes those files of a CaFolder that a standby has a copy of. Blocking.
#pragma once

#include <filesystem>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "runtime/daemon/certificates/ca_folder.h"

namespace jetway::daemon {

using FileTexts = std::map<std::string, std::string>;  // by their paths in the folder

constexpr std::string_view invitations_prefix = "invitations/";

bool is_copied(const std::filesystem::path& file);
std::vector<std::string> copied_files(const CaFolder& folder);
base::Result<std::string> read_copied(const CaFolder& folder, const std::string& name);
bool has_text(const CaFolder& folder, const std::string& name, const std::string& text);
base::Result<void> write_if_changed(const CaFolder& folder, const std::string& name,
                                    const std::string& text);

}  // namespace jetway::daemon
