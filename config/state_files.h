// The formats of a router's files in `state`: JSON with a format number (docs/upgrading.md).
// Errors say what is wrong, and have the code `damaged`.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "envelope/records.h"
#include "router/services/decisions.h"

namespace jetway::config {

std::string decisions_text(const services::Decisions& decisions);
base::Result<services::Decisions> parse_decisions(std::string_view text);

std::string revocations_text(const std::vector<envelope::Revocation>& revocations);
base::Result<std::vector<envelope::Revocation>> parse_revocations(std::string_view text);

}  // namespace jetway::config
