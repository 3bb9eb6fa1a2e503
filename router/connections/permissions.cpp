#include "router/connections/permissions.h"

#include <algorithm>

#include "base/utf8.h"
#include "envelope/digest.h"
#include "envelope/pattern.h"

namespace jetway::router {

namespace {

bool holds(const std::optional<std::vector<std::uint32_t>>& ids, std::uint32_t id) {
    return ids && std::find(ids->begin(), ids->end(), id) != ids->end();
}

bool is_allowed(const TerminalRules& rules, const SystemUser& user) {
    return holds(rules.users, user.uid) || holds(rules.groups, user.gid) ||
           std::any_of(user.groups.begin(), user.groups.end(),
                       [&rules](std::uint32_t group) { return holds(rules.groups, group); });
}

}  // namespace

const TerminalRules* rules_for(const std::vector<LocalTerminal>& locals, const Arrival& who) {
    if (who.by == Entry::local_listener && !who.in_process) {
        for (const LocalTerminal& local : locals) {
            if (local.name == (who.listener.empty() ? who.terminal : who.listener)) {
                return &local.rules;
            }
        }
    }
    return nullptr;
}

Refused why_not_connect(const TerminalRules& rules, const Arrival& arrival,
                        std::string_view token) {
    const std::optional<SystemUser>& user = arrival.user ? arrival.user : arrival.tcp_user;
    if ((rules.users || rules.groups) && (!user || !is_allowed(rules, *user))) {
        return (user ? "user " + std::to_string(user->uid) : "who isn't known") +
               " may not connect here: expected one of the `users` or `groups` that the "
               "deployment allows at this terminal";
    }
    if (!rules.token.empty() && !envelope::same_secret(rules.token, token)) {
        return "this terminal asks for a token: expected the one of the deployment in HELLO. Yours "
               "is missing or wrong: check JETWAY_TOKEN, or the client's `token`";
    }
    return std::nullopt;
}

Refused why_not_attach(const TerminalRules& rules, std::string_view name) {
    if (!rules.why_no_offers.empty()) {
        return rules.why_no_offers;
    }
    if (!rules.attach || envelope::matches_any(*rules.attach, name)) {
        return rules.member ? rules.member->why_not_offer(name) : std::nullopt;
    }
    return "`" + std::string(name) +
           "` may not be attached here: the deployment does not allow that name at this terminal";
}

Refused why_not_control(const ControlRights& rights, const Arrival& arrival) {
    if (arrival.in_process) {
        return std::nullopt;
    }
    if (!arrival.user) {
        return "only who connects by a Unix socket of this machine may change its router: connect "
               "there";
    }
    const SystemUser& user = *arrival.user;
    const auto is = [](std::uint32_t id) { return [id](std::uint32_t one) { return one == id; }; };
    const bool grouped =
        rights.group && (user.gid == *rights.group ||
                         std::any_of(user.groups.begin(), user.groups.end(), is(*rights.group)));
    if (grouped || std::any_of(rights.users.begin(), rights.users.end(), is(user.uid))) {
        return std::nullopt;
    }
    return "user " + std::to_string(user.uid) +
           " may not change this router: do it as root, as the user that the router runs as" +
           (rights.group ? ", or as one in its `control_group`"
                         : ", or name a group of yours as `control_group` in the deployment");
}

Refused why_not_control_from(const ControlRights& rights, const Arrival& arrival,
                             std::string_view source) {
    const std::string_view machine = envelope::split_address(source).machine;
    if (std::find(rights.remote.begin(), rights.remote.end(), machine) == rights.remote.end()) {
        return "machine `" + std::string(machine) +
               "` may not change this router: name it under `admin: {remote: [...]}` in the "
               "deployment, or ask at this router's own machine";
    }
    if (!arrival.encrypted) {
        return "a request that changes this router is taken from another machine only over TLS: "
               "give the link a tls:// address, or ask at this router's own machine";
    }
    return std::nullopt;
}

Refused why_not_send(const TerminalRules& rules, std::string_view destination,
                     std::string_view home) {
    if (!rules.limits_destinations()) {
        return std::nullopt;
    }
    // `web@machine-a#2` is an instance of `web@machine-a`.
    envelope::Address address =
        envelope::split_address(destination.substr(0, destination.find('#')));
    if (address.machine.empty() && envelope::reserved_name(address.service)) {
        address.machine = home;
    }
    if (!rules.send || std::ranges::any_of(*rules.send, [&](const std::string& pattern) {
            return envelope::matches_address(pattern, address);
        })) {
        return rules.member ? rules.member->why_not_call(address.service) : std::nullopt;
    }
    return "nothing may be sent from this terminal to `" +
           std::string(base::utf8_prefix(destination, envelope::max_address)) +
           "`: the deployment allows other destinations (allow.send)";
}

}  // namespace jetway::router
