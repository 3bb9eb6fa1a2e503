#include "router/services/rules.h"

#include <algorithm>
#include <array>

#include "base/in_quotes.h"
#include "envelope/address.h"
#include "envelope/envelope.h"
#include "router/services/words.h"

namespace jetway::services {

namespace {

constexpr std::array<std::string_view, 3> choices = {"version", "capability", "service"};

bool is_rule_text(std::string_view text) {
    return !text.empty() &&
           std::all_of(text.begin(), text.end(), [](char c) { return c > ' ' && c <= '~'; });
}

}  // namespace

std::string Rules::text() const {
    std::string text;
    for (const Rule& rule : rules_) {
        text += text.empty() ? "" : ",";
        text += rule.header + "=" + rule.value + ":";
        text += choices[static_cast<std::size_t>(rule.chooses)];
        text += "=" + rule.what;
    }
    return text;
}

const Rule* Rules::find(base::ByteView headers) const {
    if (headers.empty()) {
        return nullptr;
    }
    const auto found = std::find_if(rules_.begin(), rules_.end(), [headers](const Rule& rule) {
        return envelope::find_header(headers, rule.header) == rule.value;
    });
    return found != rules_.end() ? &*found : nullptr;
}

base::Result<Rules> parse_rules(std::string_view text) {
    Rules rules;
    std::string_view rest = text;
    for (std::string_view part = next_part(rest, ", "); !part.empty();
         part = next_part(rest, ", ")) {
        const auto [condition, target] = pair_of(part, ':');
        const auto [header, value] = pair_of(condition, '=');
        const auto [choice, what] = pair_of(target, '=');
        const auto* const known = std::find(choices.begin(), choices.end(), choice);
        const auto chooses = static_cast<Rule::Chooses>(known - choices.begin());
        if (!is_rule_text(header) || !is_rule_text(value) || known == choices.end() ||
            !is_rule_text(what) ||
            (chooses == Rule::Chooses::service &&
             (!envelope::valid_name(what) || envelope::reserved_name(what))) ||
            rules.rules_.size() == Rules::most || text.size() > Rules::longest_text) {
            return base::Error{"EINVAL",
                               "a rule is `HEADER=VALUE:version=V`, `HEADER=VALUE:capability=C` or "
                               "`HEADER=VALUE:service=NAME`. At most 8 of them, with 1000 "
                               "characters in all, are separated by commas; not " +
                                   base::in_quotes(text)};
        }
        rules.rules_.push_back({.header = std::string(header),
                                .value = std::string(value),
                                .chooses = chooses,
                                .what = std::string(what)});
    }
    return rules;
}

}  // namespace jetway::services
