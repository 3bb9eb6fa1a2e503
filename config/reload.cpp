#include "config/reload.h"

#include <map>

#include "config/settings.h"

namespace jetway::config {
namespace {

// Things with the same identity are one thing, before and after a change.
std::string identity_of(const LinkConfig& link) {
    return link.name + " " + link.peer;
}
// A terminal with a new address counts as another terminal, because a listener can't move.
std::string identity_of(const LocalTerminalConfig& local) {
    return local.name + " " + local.address.text();
}
std::string identity_of(const router::ConfiguredService& service) {
    return service.name;
}
std::string identity_of(const Forward& forward) {
    return forward.listen.text();
}
std::string identity_of(const Address& address) {
    return address.text();
}
std::string identity_of(const std::string& name) {
    return name;
}

template <typename T>
std::map<std::string, const T*> by_identity(const std::vector<T>& all) {
    std::map<std::string, const T*> index;
    for (const T& one : all) {
        index.emplace(identity_of(one), &one);
    }
    return index;
}

// `removed` has the order of the old file; `added` and `changed` have that of the new one.
template <typename T>
Changes<T> difference(const std::vector<T>& old, const std::vector<T>& fresh) {
    const auto old_index = by_identity(old);
    const auto fresh_index = by_identity(fresh);
    Changes<T> changes;
    for (const T& one : old) {
        if (!fresh_index.contains(identity_of(one))) {
            changes.removed.push_back(one);
        }
    }
    for (const T& one : fresh) {
        const auto before = old_index.find(identity_of(one));
        if (before == old_index.end()) {
            changes.added.push_back(one);
        } else if (!(*before->second == one)) {
            changes.changed.push_back({*before->second, one});
        }
    }
    return changes;
}

std::vector<SettingChange> compare_settings(const MachineConfig& old, const MachineConfig& fresh) {
    std::vector<SettingChange> changes;
    for (const Setting& setting : settings()) {
        std::string before = setting.text(old);
        std::string after = setting.text(fresh);
        if (before != after) {
            changes.push_back({setting.key.name, std::move(before), std::move(after)});
        }
    }
    return changes;
}

std::vector<std::string> compare_rules(const MachineConfig& old, const MachineConfig& fresh) {
    std::vector<std::string> changes;
    if (old.socket_rules != fresh.socket_rules) {
        changes.push_back("rules of terminal " + fresh.socket_name + " changed");
    }
    const bool lists = fresh.strict_services && old.strict_services;
    if (lists &&
        !gossip::Rules::same_lists(old.router.strict_services, fresh.router.strict_services)) {
        changes.push_back("services that machines may announce changed");
    }
    if (fresh.refuse_unknown_neighbours && old.refuse_unknown_neighbours &&
        old.router.known_neighbours != fresh.router.known_neighbours) {
        changes.push_back("neighbours that may connect changed");
    }
    return changes;
}

std::vector<std::string> compare_fixed(const MachineConfig& old, const MachineConfig& fresh) {
    std::vector<std::string> problems;
    const auto socket_of = [](const MachineConfig& machine) {
        const std::string where = machine.socket ? machine.socket->text() : "its default place";
        return "terminal " + in_quotes(machine.socket_name) + " at " + where;
    };
    if (old.name != fresh.name) {
        problems.push_back("a running router can't change its machine from " + in_quotes(old.name) +
                           " to " + in_quotes(fresh.name) + ": restart it");
    }
    if (old.socket != fresh.socket || old.socket_name != fresh.socket_name) {
        problems.push_back("a running router can't move its Unix socket from " + socket_of(old) +
                           " to " + socket_of(fresh) + ": restart it");
    }
    return problems;
}

std::string name_of(const LinkConfig& link) {
    return link.name;
}
std::string name_of(const LocalTerminalConfig& local) {
    return local.name + " on " + local.address.text();
}
std::string name_of(const router::ConfiguredService& service) {
    return service.name;
}
std::string name_of(const Forward& forward) {
    return forward.listen.text() + " to " + forward.to;
}
std::string name_of(const Address& address) {
    return address.text();
}
std::string name_of(const std::string& name) {
    return name;
}

template <typename T>
void describe_changes(const std::string& what, const Changes<T>& changes,
                      std::vector<std::string>& lines) {
    for (const T& one : changes.removed) {
        lines.push_back(what + " " + name_of(one) + " removed");
    }
    for (const T& one : changes.added) {
        lines.push_back(what + " " + name_of(one) + " added");
    }
    for (const Change<T>& one : changes.changed) {
        lines.push_back(what + " " + name_of(one.after) + " changed");
    }
}

}  // namespace

bool Reload::nothing() const {
    return links.empty() && locals.empty() && debugs.empty() && services.empty() &&
           listen.empty() && forwards.empty() && loopbacks.empty() && settings.empty() &&
           rules.empty() && problems.empty();
}

Reload compare(const MachineConfig& old, const MachineConfig& fresh) {
    Reload reload;
    reload.links = difference(old.links, fresh.links);
    reload.locals = difference(old.locals, fresh.locals);
    reload.debugs = difference(old.debugs, fresh.debugs);
    reload.services = difference(old.router.services, fresh.router.services);
    reload.listen = difference(old.listen, fresh.listen);
    reload.forwards = difference(old.forwards, fresh.forwards);
    reload.loopbacks = difference(old.loopbacks, fresh.loopbacks);
    reload.settings = compare_settings(old, fresh);
    reload.rules = compare_rules(old, fresh);
    reload.problems = compare_fixed(old, fresh);
    return reload;
}

std::vector<std::string> describe(const Reload& reload) {
    std::vector<std::string> lines = reload.problems;
    describe_changes("link", reload.links, lines);
    describe_changes("local terminal", reload.locals, lines);
    describe_changes("debug terminal", reload.debugs, lines);
    describe_changes("loopback terminal", reload.loopbacks, lines);
    describe_changes("listener", reload.listen, lines);
    describe_changes("forward", reload.forwards, lines);
    describe_changes("service", reload.services, lines);
    for (const SettingChange& setting : reload.settings) {
        lines.push_back(setting.name + " changed from " +
                        (setting.before.empty() ? "nothing" : setting.before) + " to " +
                        (setting.after.empty() ? "nothing" : setting.after));
    }
    lines.insert(lines.end(), reload.rules.begin(), reload.rules.end());
    return lines;
}

}  // namespace jetway::config
