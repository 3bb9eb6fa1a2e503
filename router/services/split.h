// Split: shares out the callers of a service among its versions.
//
//     v1:80,v2:20      80 % of the callers get version v1
//
// A caller stays with its version. When a share grows by 1 %, only 1 % of the callers move.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "router/services/candidate.h"

namespace jetway::services {

class Split {
public:
    static constexpr std::size_t most_versions = 8;
    static constexpr std::size_t longest_version = 64;
    struct Part {
        std::string version;
        std::uint32_t weight = 0;  // 0 to 10,000

        friend bool operator==(const Part&, const Part&) = default;
    };

    const std::vector<Part>& parts() const { return parts_; }
    bool empty() const { return parts_.empty(); }
    std::string text() const;
    // The caller's version, by version_number(). The split must not be empty.
    std::uint32_t version_of(std::string_view caller) const;

    // False for a version without a share, unless it is the `wanted` one. Instances without a version pass.
    bool admits(std::uint32_t version, std::uint32_t wanted = 0) const;
    // Leaves only candidates usable that have the `wanted` version, or else the caller's. If none of
    // them is usable, those of the other versions stay; if there are none either, all others.
    void narrow(std::span<Candidate> candidates, std::string_view caller,
                std::uint32_t wanted = 0) const;

    friend base::Result<Split> parse_split(std::string_view text);
    friend bool operator==(const Split&, const Split&) = default;

private:
    std::vector<Part> parts_;
};

// True if a split can name this version.
bool is_version(std::string_view text);

// An empty text means that there is no split. Errors have the code EINVAL.
base::Result<Split> parse_split(std::string_view text);

}  // namespace jetway::services
