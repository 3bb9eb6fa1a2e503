// The formats of a router's files in `state`: JSON with a format number (CONTRIBUTING.md, "Stored data").
// Errors say what is wrong, and have the code `damaged`. The functions salvage_… return the records
// that a damaged file still has.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "envelope/mesh_document.h"
#include "envelope/records.h"
#include "router/services/decisions.h"

namespace jetway::config {

std::string decisions_text(const services::Decisions& decisions);
base::Result<services::Decisions> parse_decisions(std::string_view text);
services::Decisions salvage_decisions(std::string_view text);

std::string revocations_text(const std::vector<envelope::Revocation>& revocations);
base::Result<std::vector<envelope::Revocation>> parse_revocations(std::string_view text);
std::vector<envelope::Revocation> salvage_revocations(std::string_view text);

// See router::ExpiryCountdown::Ages. A damaged file has no ages, which only delays the expiry.
std::string revocation_ages_text(const std::map<std::uint64_t, std::uint64_t>& ages);
std::map<std::uint64_t, std::uint64_t> read_revocation_ages(std::string_view text);

std::string mesh_document_text(const envelope::MeshDocument& document);
base::Result<envelope::MeshDocument> parse_mesh_document(std::string_view text);

// The roster, and the addresses at which the router has reached other machines.
struct StoredMembers {
    std::vector<envelope::MemberRecord> members;
    std::vector<std::pair<std::string, std::string>> addresses;  // machine and address
    std::vector<std::uint64_t> seeds{};  // the hashes of those that led to the addresses

    friend bool operator==(const StoredMembers&, const StoredMembers&) = default;
};

std::string members_text(const StoredMembers& stored);
base::Result<StoredMembers> parse_members(std::string_view text);
StoredMembers salvage_members(std::string_view text);

}  // namespace jetway::config
