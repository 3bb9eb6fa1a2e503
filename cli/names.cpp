// `jetway names`: lets the programs of this machine ask the router for names of services.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <filesystem>
#include <optional>

#include "cli/deployment_file.h"
#include "cli/output.h"
#include "cli/verbs.h"
#include "names/resolv_conf.h"
#include "runtime/io/file.h"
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
    std::string_view then;  // the command that makes it work
};

constexpr std::array<Asker, 4> askers = {
    {{"/run/systemd/resolve", "/etc/systemd/resolved.conf.d/jetway.conf", for_resolved,
      "systemctl restart systemd-resolved"},
     {"/etc/dnsmasq.d", "/etc/dnsmasq.d/jetway.conf", for_dnsmasq, "systemctl restart dnsmasq"},
     {"/etc/unbound/unbound.conf.d", "/etc/unbound/unbound.conf.d/jetway.conf", for_unbound,
      "systemctl restart unbound"},
     {"/", resolv_conf, for_programs, ""}}};

const Asker& asker_of(const NamesOptions& options) {
    return *std::find_if(askers.begin(), askers.end(), [&](const Asker& one) {
        return one.path == resolv_conf ||
               std::filesystem::exists(options.root + std::string(one.folder));
    });
}

void print_done(std::string_view what, const Asker& asker) {
    print(std::string(what) + ": " + std::string(asker.path) + "\n" +
          (asker.then.empty() ? "" : "Now run: " + std::string(asker.then) + "\n"));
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
    return text && text->starts_with(mark);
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
    if (std::string& host = config.listen.front().host; base::is_wildcard_host(host)) {
        host = host == "0.0.0.0" ? "127.0.0.1" : "::1";
    }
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

// Takes back the files that this verb has written, unless something else has changed them since.
int undo(const NamesOptions& options) {
    bool any = false;
    for (const Asker& asker : askers) {
        const std::string path = options.root + std::string(asker.path);
        if (!is_ours(path)) {
            continue;
        }
        const std::string kept = path + std::string(kept_suffix);
        std::error_code failed;
        if (path_exists(kept)) {
            std::filesystem::rename(kept, path, failed);
        } else {
            std::filesystem::remove(path, failed);
        }
        if (failed) {
            return fail("names", {"EACCES", "can't change " + path + ": " + failed.message()});
        }
        print_done("Taken back", asker);
        any = true;
    }
    if (!any) {
        print("There is nothing to take back.\n");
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
    const std::optional<config::MachineConfig> machine = deployment->machine(name);
    if (!machine) {
        complain(options.file + " has no machine `" + name + "`: expected --machine NAME");
        return exit_usage;
    }
    if (machine->names.listen.empty()) {
        complain("the router of " + name +
                 " answers no DNS questions: write `names: {listen: [\"127.0.0.1:8600\"]}` into " +
                 options.file);
        return exit_invalid;
    }
    const Asker& asker = asker_of(options);
    if (const std::string why = asker.path == resolv_conf ? why_not_alone(machine->names) : "";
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
    print_done("Written", asker);
    return exit_yes;
}

}  // namespace

void add_names(CLI::App& verb, Context& context) {
    verb.footer(
        "Afterwards, `psql -h db` reaches the service `db`. It finds out whether this machine has\n"
        "systemd-resolved, dnsmasq, unbound or only /etc/resolv.conf. Without --apply, it only\n"
        "shows what it would write.\n\n"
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
