#include "runtime/daemon/rights.h"

#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <optional>
#include <vector>

#include "base/plain_text.h"
#include "config/variables.h"
#include "runtime/io/files/file.h"

namespace jetway::daemon {

namespace {

using base::Error;
using base::Result;
using Ids = std::vector<std::uint32_t>;

constexpr std::size_t longest_token = 1024;
constexpr std::size_t most_entry = std::size_t{1} << 20U;  // bytes for a user's or group's entry

// Looks a name up by getpwnam_r(3) or getgrnam_r(3), with a buffer that grows as they need it.
template <typename Entry, typename Look>
std::optional<std::uint32_t> look_up(const std::string& name, Look look,
                                     std::uint32_t Entry::*number) {
    std::vector<char> room(4096);
    Entry entry{};
    Entry* found = nullptr;
    int error = look(name.c_str(), &entry, room.data(), room.size(), &found);
    while (error == ERANGE && room.size() < most_entry) {
        room.resize(room.size() * 2);
        error = look(name.c_str(), &entry, room.data(), room.size(), &found);
    }
    return error == 0 && found != nullptr ? std::optional(entry.*number) : std::nullopt;
}

std::optional<std::uint32_t> numeric_id(const std::string& text) {
    std::uint32_t number = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    if (error == std::errc() && end == text.data() + text.size()) {
        return number;
    }
    return std::nullopt;
}

Result<std::uint32_t> id_of(const std::string& text, bool group, const Accounts& accounts) {
    const auto& known = group ? accounts.groups : accounts.users;
    const auto named = known.find(text);
    const std::optional<std::uint32_t> id = named != known.end() ? named->second : numeric_id(text);
    if (!id) {
        return Error{"config",
                     std::string(group ? "group" : "user") + " `" + text +
                         "` doesn't exist on this machine: create it, or write its number"};
    }
    return *id;
}

Result<Ids> ids_of(const std::vector<std::string>& texts, bool group, const Accounts& accounts) {
    Ids ids;
    for (const std::string& text : texts) {
        const Result<std::uint32_t> id = id_of(text, group, accounts);
        if (!id) {
            return id.error();
        }
        ids.push_back(*id);
    }
    return ids;
}

Result<std::string> token_in(const std::string& path) {
    struct stat about {};
    if (::stat(path.c_str(), &about) == 0 && (about.st_mode & 077U) != 0) {
        return Error{"config", "the token in " + path +
                                   " can be read by others: make the file's mode 0600 (chmod 600)"};
    }
    Result<std::string> text = io::read_file(path, longest_token);
    if (!text) {
        return Error{"config", "token_file: " + text.error().detail};
    }
    *text = base::trimmed_text(*text);
    if (text->empty() || text->find('\n') != std::string::npos) {
        return Error{"config", "token_file: " + path + " must have one line, with the token"};
    }
    if (const std::string problem = config::variable_problem(*text); !problem.empty()) {
        return Error{"config", "token_file: " + path + ": " + problem};
    }
    return text;
}

Result<router::TerminalRules> rules_of(const config::LocalRules& from, const Accounts& accounts) {
    router::TerminalRules rules;
    rules.token = from.token;
    rules.attach = from.attach;
    rules.send = from.send;
    if (!from.token_file.empty()) {
        Result<std::string> token = token_in(from.token_file);
        if (!token) {
            return token.error();
        }
        rules.token = std::move(*token);
    }
    if (from.users) {
        Result<Ids> users = ids_of(*from.users, false, accounts);
        if (!users) {
            return users.error();
        }
        rules.users = std::move(*users);
    }
    if (from.groups) {
        Result<Ids> groups = ids_of(*from.groups, true, accounts);
        if (!groups) {
            return groups.error();
        }
        rules.groups = std::move(*groups);
    }
    if (rules.users || rules.groups) {
        Ids& users = rules.users ? *rules.users : rules.users.emplace();
        users.push_back(0);
        users.push_back(::geteuid());
    }
    return rules;
}

}  // namespace

Accounts named_accounts(const config::MachineConfig& machine) {
    Accounts accounts;
    const auto add = [](auto& to, const std::optional<std::vector<std::string>>& texts) {
        for (const std::string& text : texts.value_or(std::vector<std::string>())) {
            if (!text.empty() && !numeric_id(text)) {
                to.try_emplace(text);
            }
        }
    };
    add(accounts.groups, std::vector<std::string>{machine.control_group});
    add(accounts.users, machine.socket_rules.users);
    add(accounts.groups, machine.socket_rules.groups);
    for (const auto* terminals : {&machine.locals, &machine.debugs}) {
        for (const config::LocalTerminalConfig& terminal : *terminals) {
            add(accounts.users, terminal.rules.users);
            add(accounts.groups, terminal.rules.groups);
        }
    }
    return accounts;
}

Accounts look_up_accounts(Accounts accounts) {
    for (auto& [name, id] : accounts.users) {
        id = look_up(name, getpwnam_r, &::passwd::pw_uid);
    }
    for (auto& [name, id] : accounts.groups) {
        id = look_up(name, getgrnam_r, &::group::gr_gid);
    }
    return accounts;
}

base::Result<void> look_up_rights(config::MachineConfig& machine, const Accounts& accounts) {
    std::vector<router::LocalTerminal> locals;
    const auto add = [&](const std::string& name, const config::LocalRules& from) -> Result<void> {
        if (from.any()) {
            Result<router::TerminalRules> rules = rules_of(from, accounts);
            if (!rules) {
                return Error{"config", "terminal `" + (name.empty() ? "local" : name) +
                                           "`: " + rules.error().detail};
            }
            locals.push_back({name, std::move(*rules)});
        }
        return {};
    };
    if (const Result<void> added = add("", machine.socket_rules); !added) {
        return added.error();
    }
    for (const config::LocalTerminalConfig& local : machine.locals) {
        if (const Result<void> added = add(local.name, local.rules); !added) {
            return added.error();
        }
    }
    for (const config::LocalTerminalConfig& debug : machine.debugs) {
        if (const Result<void> added = add(debug.name, debug.rules); !added) {
            return added.error();
        }
    }
    for (config::Listener& http : machine.admin.listen) {
        if (!http.token_file.empty()) {
            Result<std::string> token = token_in(http.token_file);
            if (!token) {
                return Error{"config", "admin.listen: " + token.error().detail};
            }
            http.token = std::move(*token);
        }
    }
    router::ControlRights control;
    control.remote = machine.router.control.remote;
    control.users.push_back(::geteuid());
    if (!machine.control_group.empty()) {
        const Result<std::uint32_t> group = id_of(machine.control_group, true, accounts);
        if (!group) {
            return Error{"config", "control_group: " + group.error().detail};
        }
        control.group = *group;
    }
    machine.router.locals = std::move(locals);
    machine.router.control = std::move(control);
    return {};
}

void keep_rules_of_removed_terminals(const config::MachineConfig& old,
                                     config::MachineConfig& fresh) {
    for (const router::LocalTerminal& terminal : old.router.locals) {
        const auto has_name = [&terminal](const auto& one) { return one.name == terminal.name; };
        if (!terminal.name.empty() && std::ranges::none_of(fresh.locals, has_name) &&
            std::ranges::none_of(fresh.debugs, has_name)) {
            fresh.router.locals.push_back(terminal);
        }
    }
}

}  // namespace jetway::daemon
