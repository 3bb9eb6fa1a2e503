// `jetway names`: lets the programs of this machine ask the router for names of services.
#include "cli/names.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <filesystem>
#include <optional>
#include <sstream>

#include "base/plain_text.h"
#include "cli/deployment_file.h"
#include "cli/names_probe.h"
#include "cli/output.h"
#include "cli/systemd.h"
#include "cli/verbs.h"
#include "protocols/names/resolv_conf.h"
#include "runtime/daemon/certificates/mesh_copies.h"
#include "runtime/daemon/dns/resolved_upstream.h"
#include "runtime/io/file.h"
#include "runtime/io/interface_hosts.h"
#include "runtime/io/process.h"

namespace jetway::cli {

namespace {

constexpr std::string_view resolv_conf = "/etc/resolv.conf";
constexpr std::string_view kept_suffix = ".before-jetway";
constexpr std::string_view mark =
    "# Written by `jetway names`. `jetway names --undo` takes it back.\n";
constexpr std::size_t longest_file = std::size_t{1} << 20U;

struct NamesOptions {
    std::string file;
    std::string machine;
    std::string root;  // the folder with etc/ and run/; empty: this machine's
    bool apply = false;
    bool undo = false;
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

// Programs ask the next server if the router is stopped. They read three at most.
std::string for_programs(const config::NamesConfig& names) {
    std::string text = "nameserver " + names.listen.front().host + "\n";
    int left = 2;
    for (const config::Address& upstream : names.upstream) {
        if (upstream.port == 53 && left-- > 0) {
            text += "nameserver " + upstream.host + "\n";
        }
    }
    return text;
}

// Who can send questions about the mesh to the router, and the file that says so.
struct Asker {
    std::string_view folder;  // a machine with this folder has that DNS server
    std::string_view path;
    std::string (*text)(const config::NamesConfig& names);
    std::string_view unit;  // of that DNS server
};

constexpr std::array<Asker, 5> askers = {
    {{"/run/systemd/resolve", daemon::resolved_drop_in, for_resolved, "systemd-resolved"},
     {"/etc/dnsmasq.d", "/etc/dnsmasq.d/jetway.conf", for_dnsmasq, "dnsmasq"},
     {"/etc/unbound/unbound.conf.d", "/etc/unbound/unbound.conf.d/jetway.conf", for_unbound,
      "unbound"},
     {"", daemon::resolved_last_drop_in, for_resolved_with_servers, "systemd-resolved"},
     {"", resolv_conf, for_programs, ""}}};
constexpr const Asker& resolved_asker = askers[0];
constexpr const Asker& resolved_with_servers_asker = askers[3];
constexpr const Asker& programs_asker = askers[4];

std::vector<std::string> name_servers(const std::string& resolv_conf_text) {
    std::vector<std::string> hosts;
    std::istringstream lines(resolv_conf_text);
    for (std::string line; std::getline(lines, line);) {
        std::string keyword;
        std::string host;
        if (std::istringstream(line) >> keyword >> host && keyword == "nameserver") {
            hosts.push_back(host);
        }
    }
    return hosts;
}

bool is_running(const Asker& asker, const std::string& root) {
    return root.empty() && !asker.unit.empty() &&
           run_systemctl({"is-active", std::string(asker.unit)});
}

// A DNS server counts only if programs ask it. Its folder can be there without it.
const Asker& asker_of(const std::string& root, const std::string& original_resolv_conf) {
    const std::vector<std::string> servers = name_servers(original_resolv_conf);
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

// Returns false if the user has to do it.
bool restart_dns_server(const Asker& asker, const std::string& root) {
    if (asker.unit.empty()) {
        return true;
    }
    const std::string unit(asker.unit);
    if (is_running(asker, root) && run_systemctl({"reset-failed", unit}) &&
        run_systemctl({"restart", unit})) {
        return true;
    }
    print("Now run: systemctl restart " + unit + "\n");
    return false;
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
        return "systemd-resolved can't read " + folder + ": run `chmod a+rx " + folder + "`";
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
std::string why_not_alone(const config::NamesConfig& names) {
    if (names.listen.front().port != 53) {
        return "/etc/resolv.conf has no way to name a port, so the router must listen at port 53: "
               "write `names: {listen: [\"127.0.0.1:53\"]}` into the file";
    }
    if (names.upstream.empty()) {
        return "the router would get the questions for all names: write the DNS servers that are "
               "in /etc/resolv.conf now into the file, as `names: {upstream: [\"ADDRESS:53\"]}`";
    }
    return {};
}

bool path_exists(const std::string& path) {  // also a link that leads nowhere
    std::error_code ignored;
    return std::filesystem::exists(std::filesystem::symlink_status(path, ignored));
}

bool is_ours(const std::string& path) {
    const base::Result<std::string> text = io::read_file(path, longest_file);
    return text && base::plain_text(*text).starts_with(mark);
}

// The text of the machine's own resolv.conf, also if this verb has replaced it.
base::Result<std::string> original_resolv_conf(const std::string& root) {
    std::string path = root + std::string(resolv_conf);
    if (is_ours(path) && path_exists(path + std::string(kept_suffix))) {
        path += kept_suffix;
    }
    std::error_code no_link;
    if (const auto target = std::filesystem::read_symlink(path, no_link); target.is_absolute()) {
        path = root + target.string();
    }
    base::Result<std::string> text = io::read_file(path, longest_file);
    if (!text && text.error().code == "ENOENT") {
        return std::string();
    }
    return text;
}

base::Result<std::string> setup_text(const Asker& asker, config::NamesConfig config,
                                     const std::string& root) {
    config.listen.front() = daemon::local_dns_address(config);
    if (asker.path != resolv_conf) {
        return asker.text(config);
    }
    const base::Result<std::string> original = original_resolv_conf(root);
    if (!original) {
        return original.error();
    }
    const std::string host_name = root.empty() ? io::host_name() : "";
    return asker.text(config) +
           names::resolver_settings({.resolv_conf = *original, .host_name = host_name},
                                    config.domain);
}

base::Result<void> write_setup(const std::string& path, const std::string& text) {
    if (const base::Result<void> folder = io::make_folders(io::folder_of(path)); !folder) {
        return folder;
    }
    if (path_exists(path) && !is_ours(path)) {
        const std::string kept = path + std::string(kept_suffix);
        std::error_code failed;
        std::filesystem::remove(kept, failed);
        std::filesystem::copy(path, kept, std::filesystem::copy_options::copy_symlinks, failed);
        if (failed) {
            return base::Error{"EACCES", "can't keep a copy of " + path + ": " + failed.message()};
        }
    }
    return io::write_file(path, std::string(mark) + text, 0644);
}

base::Result<void> remove_setup(const std::string& path) {
    const std::string kept = path + std::string(kept_suffix);
    std::error_code failed;
    if (path_exists(kept)) {
        std::filesystem::rename(kept, path, failed);
    } else {
        std::filesystem::remove(path, failed);
    }
    return failed ? base::Error{"EACCES", "can't change " + path + ": " + failed.message()}
                  : base::Result<void>();
}

// Takes back the files that this verb has written, unless something else has changed them since.
// Returns whether there were any.
base::Result<bool> take_back(const std::string& root, const Asker* except = nullptr) {
    bool any = false;
    for (const Asker& asker : askers) {
        const std::string path = root + std::string(asker.path);
        if (&asker == except || !is_ours(path)) {
            continue;
        }
        if (const base::Result<void> removed = remove_setup(path); !removed) {
            return removed.error();
        }
        print("Taken back: " + std::string(asker.path) + "\n");
        restart_dns_server(asker, root);
        any = true;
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

// Puts the file that was just written into effect, and checks the result.
int activate(const Asker& asker, const config::NamesConfig& names) {
    const bool carries_all = &asker == &resolved_with_servers_asker;
    const RouterDns router =
        probe_router_dns(names, carries_all ? RouterDns::forwards : RouterDns::answers);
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
    const bool is_active = restart_dns_server(asker, "");
    if (router == RouterDns::silent) {
        complain("warning: names don't resolve yet, because no router answers at " + place +
                 ": start the router, or reload it");
    } else if (!is_active) {
        print("Then check the result: getent hosts ns." + names.domain + "\n");
    } else if (mesh_names_resolve(names)) {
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

int set_up(const NamesOptions& options) {
    if (options.undo) {
        return undo(options);
    }
    int exit_code = exit_yes;
    const auto deployment = read_deployment(options.file, exit_code);
    if (!deployment) {
        return exit_code;
    }
    const std::string name = !options.machine.empty()           ? options.machine
                             : !deployment->own_machine.empty() ? deployment->own_machine
                                                                : io::host_name();
    std::optional<config::MachineConfig> machine = deployment->machine(name);
    if (!machine) {
        complain(options.file + " has no machine `" + name + "`: expected --machine NAME");
        return exit_usage;
    }
    machine = daemon::with_stored_mesh_file(*machine, io::folder_of(options.file));
    const base::Result<std::string> original = original_resolv_conf(options.root);
    const Asker& found = asker_of(options.root, original ? *original : "");
    if (machine->names.listen.empty()) {
        const std::string keys = &found == &programs_asker
                                     ? R"(listen: ["127.0.0.1:53"], upstream: ["ADDRESS:53"])"
                                     : R"(listen: ["127.0.0.1:8600"])";
        complain("the router of " + name + " answers no DNS questions: write `names: {" + keys +
                 "}` into " + options.file);
        return exit_invalid;
    }
    const names::ResolvedConf resolved = daemon::read_resolved_conf(machine->names, options.root);
    const Asker& asker = &found == &resolved_asker && !resolved.servers.empty()
                             ? resolved_with_servers_asker
                             : found;
    if (const std::string why = &found == &programs_asker ? why_not_alone(machine->names)
                                : &found == &resolved_asker
                                    ? why_not_for_resolved(machine->names, resolved, options.root)
                                    : "";
        !why.empty()) {
        complain(why);
        return exit_invalid;
    }
    const base::Result<std::string> text = setup_text(asker, machine->names, options.root);
    if (!text) {
        return fail("names", text.error());
    }
    if (!options.apply) {
        print("# " + std::string(asker.path) + "\n" + *text +
              "\nTo write this file, add --apply. To take it back later, use --undo.\n");
        return exit_yes;
    }
    const base::Result<void> applied = write_setup(options.root + std::string(asker.path), *text);
    if (!applied) {
        return fail("names", applied.error());
    }
    print("Written: " + std::string(asker.path) + "\n");
    if (const base::Result<bool> others = take_back(options.root, &asker); !others) {
        return fail("names", others.error());
    }
    if (!options.root.empty()) {
        restart_dns_server(asker, options.root);
        return exit_yes;
    }
    return activate(asker, machine->names);
}

}  // namespace

std::string names_setting() {
    const base::Result<std::string> original = original_resolv_conf("");
    if (&asker_of("", original ? *original : "") != &programs_asker) {
        return R"(names: {listen: ["127.0.0.1:8600"]})";
    }
    std::vector<std::string> hosts = name_servers(original ? *original : "");
    std::erase_if(hosts, [](const std::string& host) {
        return host.find_first_not_of("0123456789abcdefABCDEF.:") != std::string::npos;
    });
    if (hosts.empty()) {
        hosts.emplace_back("127.0.0.1");  // resolv.conf(5) has this default
    }
    std::string upstream;
    for (const std::string& host : hosts) {
        upstream += (upstream.empty() ? "\"" : ", \"") +
                    config::Address{.host = host, .port = 53}.place() + "\"";
    }
    // 127.0.0.1:53 may belong to a DNS server that this verb can't configure.
    return R"(names: {listen: ["127.0.0.153:53"], upstream: [)" + upstream + "]}";
}

int apply_names(const std::string& file, const std::string& machine) {
    return set_up({.file = file, .machine = machine, .root = {}, .apply = true});
}

void add_names(CLI::App& verb, Context& context) {
    verb.footer(
        "Afterwards, `psql -h db` reaches the service `db`. It finds out whether this machine has\n"
        "systemd-resolved, dnsmasq, unbound or only /etc/resolv.conf. Without --apply, it only\n"
        "shows what it would write. With it, it restarts that DNS server, and checks that names\n"
        "resolve.\n\n"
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
    verb.callback([options, file, undo, &context] {
        if (file->empty() && undo->empty()) {
            throw CLI::RequiredError("FILE");
        }
        context.exit_code = set_up(*options);
    });
}

}  // namespace jetway::cli
