// Rules: send some of a service's requests to one of its versions, to instances with a capability,
// or to another service.
//
//     x-beta=yes:version=v2          requests whose header `x-beta` is `yes` go to version v2
//     x-size=large:capability=gpu=yes
//     x-team=blue:service=web-blue
//     path=/api/v2:service=api-v2    for HTTP
//
// The first rule that matches counts.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"

namespace jetway::services {

struct Rule {
    enum class Chooses : std::uint8_t { version, capability, service };

    std::string header;
    std::string value;
    Chooses chooses = Chooses::version;
    std::string what;

    // For HTTP, `path=/api` stands for that path and all below it.
    bool is_for_path() const { return header == "path" && value.starts_with('/'); }

    friend bool operator==(const Rule&, const Rule&) = default;
};

class Rules {
public:
    static constexpr std::size_t most = 8;
    static constexpr std::size_t longest_text = 1'000;

    bool empty() const { return rules_.empty(); }
    const std::vector<Rule>& all() const { return rules_; }
    std::string text() const;
    // `headers` are those of an envelope. Returns nullptr if no rule matches.
    const Rule* find(base::ByteView headers) const;

    friend base::Result<Rules> parse_rules(std::string_view text);
    friend bool operator==(const Rules&, const Rules&) = default;

private:
    std::vector<Rule> rules_;
};

// Commas separate the rules. An empty text means that there are none. Errors have the code EINVAL.
base::Result<Rules> parse_rules(std::string_view text);

}  // namespace jetway::services
