#include "config/machine.h"
#include "config/settings.h"
#include "envelope/pattern.h"

namespace jetway::config {

namespace {

constexpr ItemRule name_rule{"a name or a pattern such as `gpu-*`", envelope::valid_name_pattern};
constexpr ItemRule address_rule{"a service or a pattern such as `gpu-*` or `*@machine-a`",
                                envelope::valid_address_pattern};
constexpr ItemRule id_rule{"a name or a number", [](std::string_view) { return true; }};

}  // namespace

LocalRules read_local_rules(const Section& terminal, bool unix_socket) {
    Problems& problems = terminal.problems();
    LocalRules rules;
    rules.token = terminal.read_text("token", "a token").value_or("");
    rules.token_file = terminal.read_path("token_file", "the path of a file").value_or("");
    if (terminal.find("token") != nullptr && terminal.find("token_file") != nullptr) {
        problems.add(terminal.place_of("token_file"), "expected `token` or `token_file`, not both");
    }
    rules.is_public = terminal.read_bool("public").value_or(false);
    const YamlNode* node = terminal.find("allow");
    if (node == nullptr) {
        return rules;
    }
    const std::vector<std::string_view> keys = names_of(keys_of("allow"));
    const Section allow(*node, "a map with " + any_of(keys), problems);
    allow.check_keys(keys);
    rules.attach = allow.read_list("attach", name_rule);
    rules.send = allow.read_list("send", address_rule);
    rules.users = allow.read_list("users", id_rule);
    rules.groups = allow.read_list("groups", id_rule);
    for (const std::string_view key : {"users", "groups"}) {
        if (!unix_socket && allow.find(key) != nullptr) {
            problems.add(allow.place_of(key),
                         in_quotes(key) +
                             " works on Unix sockets only: expected an address "
                             "`unix:///path` of the terminal, or a `token` instead");
        }
    }
    return rules;
}

gossip::AnnounceRules read_announce_rules(const YamlNode& node, Problems& problems) {
    const std::vector<std::string_view> keys = names_of(keys_of("announce"));
    const Section section(node, "a map with " + any_of(keys), problems);
    section.check_keys(keys);
    return {.machines = section.read_list("machines", name_rule),
            .services = section.read_list("services", name_rule)};
}

}  // namespace jetway::config
