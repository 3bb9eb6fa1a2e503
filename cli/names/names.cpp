// `jetway names`: lets the programs of this machine ask the router for names of services.
#include "cli/names/names.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <filesystem>
#include <optional>

#include "base/words.h"
#include "cli/deployment_file.h"
#include "cli/machine/machine_watch.h"
#include "cli/machine/systemd.h"
#include "cli/membership/machine_setup.h"
#include "cli/names/names_probe.h"
#include "cli/output.h"
#include "cli/verbs.h"
#include "protocols/names/resolv_conf.h"
#include "runtime/client/runtime.h"
#include "runtime/daemon/certificates/mesh_copies.h"
#include "runtime/daemon/dns/resolv_watcher.h"
#include "runtime/daemon/dns/resolved_upstream.h"
#include "runtime/io/files/file.h"
#include "runtime/io/processes/process.h"
#include "runtime/io/sockets/interface_hosts.h"

namespace jetway::cli {

namespace {

constexpr const char* watcher_unit = "jetway-names.service";
constexpr std::size_t longest_file = std::size_t{1} << 20U;

struct NamesOptions {
    std::string file;
    std::string machine;
    std::string root;  // the folder with etc/ and run/; empty: this machine's
    bool apply = false;
    bool undo = false;
    bool watch = false;
    bool force = false;
    std::optional<bool> has_fallback{};  // unset: as before
};

std::string for_resolved(const config::NamesConfig& names) {
    return "[Resolve]\nDNS=" + names.listen.front().place() + "\nDomains=" + names.domain + "\n";
}

// An empty `DNS=` drops the servers of the files before this one.
std::string for_resolved_with_servers(const config::NamesConfig& names) {
    return "# The router forwards other names to `names.upstream`, or to the `DNS=` of the other "
           "files.\n"
           "[Resolve]\nDNS=\nDNS=" +
           names.listen.front().place() + "\nDomains=" + names.domain + "\n";
}

std::string for_dnsmasq(const config::NamesConfig& names) {
    const config::Address& at = names.listen.front();
    return "server=/" + names.domain + "/" + at.host + "#" + std::to_string(at.port) +
           "\nrebind-domain-ok=/" + names.domain + "/\n";
}

std::string for_unbound(const config::NamesConfig& names) {
    const config::Address& at = names.listen.front();
    return "server:\n    do-not-query-localhost: no\n    domain-insecure: \"" + names.domain +
           "\"\n    private-domain: \"" + names.domain + "\"\n    local-zone: \"" + names.domain +
           "\" transparent\nforward-zone:\n    name: \"" + names.domain +
           "\"\n    forward-addr: " + at.host + "@" + std::to_string(at.port) + "\n";
}

// Who can send questions about the mesh to the router, and the file that says so.
struct Asker {
    std::string_view folder;  // a machine with this folder has that DNS server
    std::string_view path;
    std::string (*text)(const config::NamesConfig& names);  // null: ResolvFile has the text
    std::string_view unit;                                  // of that DNS server
};

constexpr std::array<Asker, 5> askers = {
    {{"/run/systemd/resolve", daemon::resolved_drop_in, for_resolved, "systemd-resolved"},
     {"/etc/dnsmasq.d", "/etc/dnsmasq.d/jetway.conf", for_dnsmasq, "dnsmasq"},
     {"/etc/unbound/unbound.conf.d", "/etc/unbound/unbound.conf.d/jetway.conf", for_unbound,
      "unbound"},
     {"", daemon::resolved_last_drop_in, for_resolved_with_servers, "systemd-resolved"},
     {"", daemon::resolv_conf_path, nullptr, ""}}};
constexpr const Asker& resolved_asker = askers[0];
constexpr const Asker& resolved_with_servers_asker = askers[3];
constexpr const Asker& programs_asker = askers[4];

bool is_running(const Asker& asker, const std::string& root) {
    return root.empty() && !asker.unit.empty() &&
           run_systemctl({"is-active", std::string(asker.unit)});
}

// A DNS server counts only if programs ask it. Its folder can be there without it.
const Asker& asker_of(const std::string& root, const std::string& original_resolv_conf) {
    const std::vector<std::string> servers = names::name_servers(original_resolv_conf);
    const std::string server = servers.empty() ? "" : servers.front();
    const bool is_stub = server == "127.0.0.53" || server == "127.0.0.54";
    const bool is_local = base::is_loopback_host(server) ||
                          (root.empty() && std::ranges::count(io::interface_hosts(), server) > 0);
    const Asker* installed = nullptr;
    for (const Asker& asker : askers) {
        const bool is_asked =
            server.empty() || (&asker == &resolved_asker ? is_stub : is_local && !is_stub);
        if (!is_asked || asker.folder.empty() || io::is_missing(root + std::string(asker.folder))) {
            continue;
        }
        if (is_running(asker, root)) {
            return asker;
        }
        installed = installed != nullptr ? installed : &asker;
    }
    return installed != nullptr ? *installed : is_stub ? resolved_asker : programs_asker;
}

std::string setting_for(const Asker& asker) {
    const std::string place =
        &asker == &programs_asker ? std::string(names::generated_host) + ":53" : "127.0.0.1:8600";
    return "names: {listen: [\"" + place + "\"]}";
}

bool restart_dns_unit(const std::string& unit) {
    run_systemctl({"reset-failed", unit});
    return run_systemctl({"restart", unit});
}

void advise_restart(const Asker& asker) {
    if (!asker.unit.empty()) {
        print("Now run: systemctl restart " + std::string(asker.unit) + "\n");
    }
}

// Why systemd-resolved couldn't use the router. Empty if it can.
std::string why_not_for_resolved(const config::NamesConfig& names, const names::ResolvedConf& conf,
                                 const std::string& root) {
    namespace fs = std::filesystem;
    const std::string folder = io::folder_of(root + daemon::resolved_drop_in);
    std::error_code ignored;
    constexpr fs::perms readable = fs::perms::others_read | fs::perms::others_exec;
    if (!io::is_missing(folder) &&
        (fs::status(folder, ignored).permissions() & readable) != readable) {
        return "systemd-resolved can't read " + folder + ": run `chmod a+rx " +
               base::shell_word(folder) + "`";
    }
    if (conf.servers.empty()) {
        return {};
    }
    if (conf.uses_tls) {
        return "systemd-resolved has `DNS=` with `DNSOverTLS=`, and the router would have to "
               "forward "
               "all queries without TLS: set `DNSOverTLS=no`, or use unbound";
    }
    if (std::ranges::count(names.upstream, "127.0.0.53", &config::Address::host) > 0) {
        return "the router and systemd-resolved would ask each other: remove `names.upstream`, and "
               "reload the router";
    }
    return {};
}

// Why the router can't be the only DNS server of this machine. Empty if it can.
std::string why_not_alone(const config::NamesConfig& names, const daemon::ResolvFile& resolv) {
    if (names.listen.front().port != 53) {
        return "/etc/resolv.conf has no way to name a port, so the router must listen at port 53: "
               "write `names: {listen: [\"127.0.0.1:53\"]}` into the file";
    }
    if (resolv.plan(names).servers(resolv.original()).empty()) {
        return "the router would get the questions for all names, and /etc/resolv.conf has no "
               "other DNS server: write one into the file, as "
               "`names: {upstream: [\"ADDRESS:53\"]}`";
    }
    return {};
}

bool path_exists(const std::string& path) {  // also a link that leads nowhere
    std::error_code ignored;
    return std::filesystem::exists(std::filesystem::symlink_status(path, ignored));
}

bool is_ours(const std::string& path) {
    const base::Result<std::string> text = io::read_file(path, longest_file);
    return text && names::has_setup_mark(*text);
}

base::Result<void> write_setup(const std::string& path, const std::string& text) {
    if (const base::Result<void> folder = io::make_folders(io::folder_of(path)); !folder) {
        return folder;
    }
    if (path_exists(path) && !is_ours(path)) {
        const std::string kept = path + daemon::backup_suffix;
        std::error_code failed;
        std::filesystem::remove(kept, failed);
        std::filesystem::create_hard_link(path, kept, failed);  // a copy might not reach the disk
        if (failed) {
            return base::Error{"EACCES", "can't keep a copy of " + path + ": " + failed.message()};
        }
    }
    return io::write_file(path, std::string(names::setup_mark) + text, 0644);
}

base::Result<void> remove_setup(const std::string& path) {
    const std::string kept = path + daemon::backup_suffix;
    return path_exists(kept) ? io::rename_file(kept, path) : io::remove_file(path);
}

// The file stays, without settings, until the server has restarted. So a command that is cut off
// leaves a sign that the restart is due. Returns whether there was a file.
base::Result<bool> take_back_drop_in(const Asker& asker, const std::string& root) {
    const std::string path = root + std::string(asker.path);
    if (!is_ours(path)) {
        return false;
    }
    const std::string unit(asker.unit);
    const auto backup = io::read_file(path + daemon::backup_suffix, longest_file);
    base::Result<void> done = write_setup(path, backup ? *backup : "");
    const bool should_run =
        is_running(asker, root) || (root.empty() && run_systemctl({"is-failed", unit}));
    const bool is_restarted = done && should_run && restart_dns_unit(unit);
    done = remove_setup(path);
    if (!done) {
        return done.error();
    }
    print("Taken back: " + std::string(asker.path) + "\n");
    if (!is_restarted) {
        advise_restart(asker);
    }
    return true;
}

base::Result<bool> take_back_resolv_conf(const std::string& root) {
    const base::Result<daemon::ResolvFile> resolv = daemon::ResolvFile::read(root);
    base::Result<bool> taken = resolv ? resolv->give_back() : resolv.error();
    print(taken && *taken ? "Taken back: /etc/resolv.conf\n" : "");
    return taken;
}

// Takes back the files that this verb has written, unless something else has changed them since.
// Returns whether there were any.
base::Result<bool> take_back(const std::string& root, const Asker* except = nullptr) {
    bool any = false;
    for (const Asker& asker : askers) {
        if (&asker == except) {
            continue;
        }
        const base::Result<bool> taken = &asker == &programs_asker ? take_back_resolv_conf(root)
                                                                   : take_back_drop_in(asker, root);
        if (!taken) {
            return taken.error();
        }
        any = any || *taken;
    }
    return any;
}

int undo(const NamesOptions& options) {
    const base::Result<bool> any = take_back(options.root);
    if (!any) {
        return fail("names", any.error());
    }
    print(*any ? ""
               : "Jetway has changed no DNS setting of this machine, so there is nothing to take "
                 "back.\n");
    return exit_yes;
}

int fail_and_take_back(const std::string& why) {
    complain(why);
    const base::Result<bool> taken = take_back("");
    return taken ? exit_negative : fail("names", taken.error());
}

// The router or the watcher does that at its next poll.
void await_hidden_fallback() {
    const auto is_due = [] {
        const base::Result<daemon::ResolvFile> file = daemon::ResolvFile::read();
        return file && file->needs_fallback_change(true);
    };
    client::Runtime runtime;
    const base::Instant until = runtime.now() + 3 * daemon::ResolvWatcher::poll_interval;
    while (is_due() && runtime.now() < until) {
        runtime.wait_until([] { return false; }, runtime.now() + std::chrono::milliseconds(20));
    }
}

// Puts the file that was just written into effect, and checks the result.
int activate(const Asker& asker, const config::NamesConfig& names, const DnsSample& before) {
    const bool carries_all = &asker == &resolved_with_servers_asker;
    const bool is_first = &asker == &programs_asker;
    const RouterDns router =
        probe_router_dns(names, carries_all || is_first ? RouterDns::forwards : RouterDns::answers);
    const std::string place = daemon::local_dns_address(names).place();
    if (carries_all && router != RouterDns::forwards) {
        return fail_and_take_back(
            "systemd-resolved has `DNS=`, so the router must forward its queries, but it doesn't "
            "at " +
            place + ": restart the router with this file, and run this command again");
    }
    if (carries_all) {
        print(
            "systemd-resolved has `DNS=`, so the router now forwards all queries to those "
            "servers.\n"
            "While the router is stopped, they aren't asked.\n");
    }
    const bool is_active = is_first || is_running(asker, "");
    if (!is_active) {
        advise_restart(asker);
    } else if (const std::string unit(asker.unit); !is_first && !restart_dns_unit(unit)) {
        return fail_and_take_back(unit + " didn't start again: `journalctl -u " + unit +
                                  "` says why");
    }
    restart_dns_unit(watcher_unit);  // without the package, there is none
    if (const std::string lost = find_lost_name(before); !lost.empty()) {
        return fail_and_take_back(
            "with this change, the machine's DNS no longer answers for " + lost + ": " +
            (&asker == &resolved_asker ? "write its servers into `DNS=` of resolved.conf"
             : names.upstream.empty()
                 ? "check `names.domain` and `names.listen`"
                 : "correct or remove `names.upstream`, and reload the router") +
            ". To keep the change all the same, add --force");
    }
    if (router == RouterDns::silent) {
        complain("warning: names don't resolve yet, because no router answers at " + place +
                 ": start the router, or reload it");
    } else if (!is_active) {
        print("Then check the result: getent hosts ns." + names.domain + "\n");
    } else if (mesh_names_resolve(names)) {
        await_hidden_fallback();
        print("Names in " + names.domain + " resolve.\n");
    } else {
        return fail_and_take_back("the router answers at " + place + ", but ns." + names.domain +
                                  " doesn't resolve on this machine: check that the server in "
                                  "/etc/resolv.conf reads " +
                                  std::string(asker.path) +
                                  ", and that no other setting of it overrides that file");
    }
    return exit_yes;
}

// On failure it prints why, and sets `exit_code`.
std::optional<config::MachineConfig> read_names_machine(const NamesOptions& options,
                                                        int& exit_code) {
    const auto deployment = read_deployment(options.file, exit_code);
    if (!deployment) {
        return std::nullopt;
    }
    const std::string name = !options.machine.empty()           ? options.machine
                             : !deployment->own_machine.empty() ? deployment->own_machine
                                                                : io::host_name();
    const std::optional<config::MachineConfig> machine = deployment->machine(name);
    if (!machine) {
        complain(options.file + " has no machine `" + name + "`: expected --machine NAME");
        exit_code = exit_usage;
        return std::nullopt;
    }
    return daemon::with_stored_mesh_file(*machine, io::folder_of(options.file));
}

std::string drop_in_text(const Asker& asker, config::NamesConfig names) {
    names.listen.front() = daemon::local_dns_address(names);
    return asker.text(names);
}

// The router takes a new domain from its file only at a reload.
bool is_domain_served(const config::NamesConfig& names) {
    return !names.listen.empty() && probe_router_dns(names, RouterDns::silent) != RouterDns::silent;
}

// The settings that a drop-in was written for. Returns nothing if more than the domain differs from
// `names`, as after an edit by hand.
std::optional<config::NamesConfig> drop_in_settings(const Asker& asker, config::NamesConfig names) {
    const base::Result<std::string> text = io::read_file(std::string(asker.path), longest_file);
    if (!text || names.listen.empty()) {
        return std::nullopt;
    }
    const auto expected = [&] {
        return std::string(names::setup_mark) + drop_in_text(asker, names);
    };
    names.domain = "*";
    const std::size_t start = std::min(expected().find('*'), text->size());
    names.domain = text->substr(start, text->find_first_of("/\"\n", start) - start);
    return expected() == *text ? std::optional(names) : std::nullopt;
}

// If the DNS server doesn't start with the new domain, it gets the old one back.
base::Result<void> update_drop_in(const Asker& asker, const config::NamesConfig& names) {
    const std::optional<config::NamesConfig> old = drop_in_settings(asker, names);
    if (!old || old->domain == names.domain || !is_domain_served(names)) {
        return {};
    }
    const daemon::SetupLock lock;
    if (!lock.try_lock() || !drop_in_settings(asker, names)) {
        return {};
    }
    const std::string path(asker.path);
    const std::string unit(asker.unit);
    if (base::Result<void> written = write_setup(path, drop_in_text(asker, names)); !written) {
        return written;
    }
    if (!is_running(asker, "")) {
        advise_restart(asker);
    } else if (!restart_dns_unit(unit)) {
        static_cast<void>(write_setup(path, drop_in_text(asker, *old)));
        restart_dns_unit(unit);
        return base::Error{"failed", unit + " didn't start: `journalctl -u " + unit + "` says why"};
    }
    complain(path + " now has the domain " + names.domain);
    return {};
}

// Runs until the setup is undone. Only a takeover without a record needs a valid deployment file.
int watch_setup(const NamesOptions& options) {
    client::Runtime runtime;
    daemon::ResolvWatcher watcher(runtime.loop(), [](const base::Report& report) {
        complain(report.event + ": " + report.fields.front().second);
    });
    MachineWatch settings({.file = options.file, .machine = options.machine});
    config::NamesConfig wanted;
    for (int exit_code = exit_yes;;) {
        if (const std::optional<config::MachineConfig> changed = settings.poll()) {
            wanted = changed->names;
        }
        const base::Result<daemon::ResolvFile> resolv = daemon::ResolvFile::read();
        if (!resolv) {
            return fail("names", resolv.error());
        }
        const auto* const server = std::ranges::find_if(askers, [](const Asker& asker) {
            return asker.text != nullptr && is_ours(std::string(asker.path));
        });
        if (const std::optional<names::Takeover>& record = resolv->record()) {
            const bool is_new = resolv->needs_domain(wanted.domain) &&
                                resolv->is_taken_over_for(wanted) && is_domain_served(wanted);
            watcher.on_poll(*resolv, is_new ? resolv->plan(wanted) : *record,
                            is_router_listening(record->router));
        } else if (server != askers.end()) {
            if (const base::Result<void> updated = update_drop_in(*server, wanted); !updated) {
                complain("can't set the domain " + wanted.domain + ": " + updated.error().detail);
                wanted = {};  // each try interrupts DNS, so the next one waits for new settings
            }
        } else if (const auto machine = read_names_machine(options, exit_code);
                   machine && resolv->is_taken_over_for(machine->names)) {
            watcher.on_poll(*resolv, resolv->plan(machine->names), false);
        } else {
            print("The router isn't set up in this machine's DNS, so there is nothing to watch.\n");
            return exit_code;
        }
        runtime.wait_until([] { return false; },
                           runtime.now() + daemon::ResolvWatcher::poll_interval);
    }
}

names::Takeover chosen_takeover(const daemon::ResolvFile& resolv, const config::NamesConfig& names,
                                const NamesOptions& options) {
    names::Takeover takeover = resolv.plan(names);
    takeover.has_fallback = options.has_fallback.value_or(takeover.has_fallback);
    return takeover;
}

// A first attempt that fails leaves no record for a watcher to act on.
base::Result<void> write_resolv_conf(const config::NamesConfig& names,
                                     const NamesOptions& options) {
    const std::string& root = options.root;
    const base::Result<daemon::ResolvFile> resolv = daemon::ResolvFile::read(root);
    base::Result<void> done =
        resolv ? resolv->take_over(chosen_takeover(*resolv, names, options)) : resolv.error();
    if (!done && resolv && !resolv->record() && !resolv->is_taken_over_for(names)) {
        static_cast<void>(take_back_resolv_conf(root));
    }
    return done;
}

bool resolved_needs_its_fallback(const config::NamesConfig& names) {
    const auto in_use = io::read_file("/run/systemd/resolve/resolv.conf", longest_file);
    std::vector<std::string> hosts = names::values_of(in_use ? *in_use : "", "nameserver");
    std::erase(hosts, daemon::local_dns_address(names).host);
    return daemon::read_resolved_conf(names, "").has_only_fallback(hosts);
}

int apply_setup(const Asker& asker, const config::MachineConfig& machine,
                const std::string& original_resolv_conf, const NamesOptions& options) {
    DnsSample before;
    if (options.root.empty() && !options.force) {
        before = sample_other_names(original_resolv_conf, machine);
        // The file of an earlier run may be the reason why nothing resolves.
        if (before.empty() && is_running(asker, "") && is_ours(std::string(asker.path)) &&
            take_back_drop_in(asker, "")) {
            before = sample_other_names(original_resolv_conf, machine);
        }
        // activate() can try the change only if it can restart resolved, and some name resolves.
        if (&asker == &resolved_asker && (before.empty() || !is_running(asker, "")) &&
            resolved_needs_its_fallback(machine.names)) {
            complain(
                "systemd-resolved has only the servers of `FallbackDNS=`, and would stop asking "
                "them: write them into `DNS=` of resolved.conf, or add --force");
            return exit_negative;
        }
    }
    const base::Result<void> applied = &asker == &programs_asker
                                           ? write_resolv_conf(machine.names, options)
                                           : write_setup(options.root + std::string(asker.path),
                                                         drop_in_text(asker, machine.names));
    if (!applied) {
        return fail("names", applied.error());
    }
    print("Written: " + std::string(asker.path) + "\n");
    if (const base::Result<bool> others = take_back(options.root, &asker); !others) {
        return fail("names", others.error());
    }
    if (!options.root.empty()) {
        advise_restart(asker);
        return exit_yes;
    }
    return activate(asker, machine.names, before);
}

bool await_setup_lock(const daemon::SetupLock& lock) {
    client::Runtime runtime;
    const base::Instant until = runtime.now() + std::chrono::minutes(1);
    while (!lock.try_lock() && runtime.now() < until) {
        runtime.wait_until([] { return false; }, runtime.now() + std::chrono::milliseconds(50));
    }
    return lock.try_lock();
}

int set_up(const NamesOptions& options) {
    std::optional<daemon::SetupLock> lock;
    if ((options.apply || options.undo) && options.root.empty() &&
        !await_setup_lock(lock.emplace())) {
        complain("another `jetway names` is still changing this machine's DNS: try again later");
        return exit_timeout;
    }
    if (options.undo) {
        return undo(options);
    }
    int exit_code = exit_yes;
    const std::optional<config::MachineConfig> machine = read_names_machine(options, exit_code);
    if (!machine) {
        return exit_code;
    }
    const base::Result<daemon::ResolvFile> resolv = daemon::ResolvFile::read(options.root);
    if (!resolv) {
        return fail("names", resolv.error());
    }
    const std::string original = resolv->original();
    const Asker& found = asker_of(options.root, original);
    if (machine->names.listen.empty()) {
        complain("the router of " + machine->name + " answers no DNS questions: write `" +
                 setting_for(found) + "` into " + options.file);
        return exit_invalid;
    }
    const names::ResolvedConf resolved = daemon::read_resolved_conf(machine->names, options.root);
    const Asker& asker = &found == &resolved_asker && !resolved.servers.empty()
                             ? resolved_with_servers_asker
                             : found;
    if (const std::string why = &found == &programs_asker ? why_not_alone(machine->names, *resolv)
                                : &found == &resolved_asker
                                    ? why_not_for_resolved(machine->names, resolved, options.root)
                                    : "";
        !why.empty()) {
        complain(why);
        return exit_invalid;
    }
    if (options.has_fallback && &asker != &programs_asker) {
        complain("warning: --fallback has no effect, because programs here ask " +
                 std::string(asker.unit));
    }
    if (options.apply) {
        return apply_setup(asker, *machine, resolv->original(), options);
    }
    print("# " + std::string(asker.path) + "\n" +
          (&asker == &programs_asker
               ? resolv->text_for(chosen_takeover(*resolv, machine->names, options))
               : drop_in_text(asker, machine->names)) +
          "\nTo write this file, add --apply. To take it back later, use --undo.\n");
    return exit_yes;
}

}  // namespace

std::string names_setting() {
    const base::Result<daemon::ResolvFile> resolv = daemon::ResolvFile::read();
    return setting_for(asker_of("", resolv ? resolv->original() : ""));
}

base::Result<void> check_may_apply_names() {
    const base::Result<daemon::ResolvFile> resolv = daemon::ResolvFile::read();
    const std::string path(asker_of("", resolv ? resolv->original() : "").path);
    if (::geteuid() != 0 && !check_writable(io::folder_of(path))) {
        return base::Error{"EACCES", "nothing has changed, because --names must write " + path};
    }
    return {};
}

int apply_names(const std::string& file, const std::string& machine) {
    return set_up({.file = file, .machine = machine, .root = {}, .apply = true});
}

void add_names(CLI::App& verb, Context& context) {
    verb.footer(
        "Afterwards, `psql -h db` reaches the service `db`. It finds out whether this machine has\n"
        "systemd-resolved, dnsmasq, unbound or only /etc/resolv.conf. Without --apply, it only\n"
        "shows what it would write. With it, it restarts that DNS server, and checks that names\n"
        "resolve, inside and outside the mesh.\n\n"
        "Examples:\n"
        "  jetway names deployment.yml --machine machine-a\n"
        "  jetway names deployment.yml --apply\n"
        "  jetway names --undo");
    const auto options = std::make_shared<NamesOptions>();
    CLI::Option* file = verb.add_option("FILE", options->file, "the deployment file");
    verb.add_option("--machine", options->machine,
                    "which machine of the file this is; the host name by default")
        ->envname("JETWAY_MACHINE");
    CLI::Option* apply = verb.add_flag("--apply", options->apply, "write the file");
    CLI::Option* undo = verb.add_flag("--undo", options->undo, "undo --apply")->excludes(apply);
    verb.add_option("--root", options->root, "the folder of another system, such as an image")
        ->type_name("DIR");
    verb.add_flag("--force", options->force, "keep the change even if other names stop resolving")
        ->needs(apply);
    verb.add_flag("--watch", options->watch,
                  "keep the router in /etc/resolv.conf, and give the resolver a new domain")
        ->excludes(apply, undo, verb.get_option("--root"));
    verb.add_option_function<std::string>(
            "--fallback",
            [options](const std::string& value) { options->has_fallback = value == "on"; },
            "whether programs may also ask the machine's other DNS servers")
        ->check(CLI::IsMember({"on", "off"}))
        ->excludes(undo, verb.get_option("--watch"));
    verb.callback([options, file, undo, &context] {
        if (file->empty() && undo->empty()) {
            throw CLI::RequiredError("FILE");
        }
        context.exit_code = options->watch ? watch_setup(*options) : set_up(*options);
    });
}

}  // namespace jetway::cli
