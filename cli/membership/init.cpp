// `jetway init`: the first machine of a mesh gets a CA, a certificate and a deployment file.
#include <CLI/CLI.hpp>

#include "base/listen_address.h"
#include "base/units.h"
#include "base/words.h"
#include "cli/membership/machine_setup.h"
#include "cli/names/names.h"
#include "cli/verbs.h"
#include "protocols/enrollment/validity.h"
#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/daemon/certificates/certificates.h"
#include "runtime/io/files/file.h"
#include "runtime/io/processes/process.h"

namespace jetway::cli {

namespace {

struct InitOptions {
    SetupOptions setup;
    std::vector<std::string> addresses;
    std::string lifetime;
};

// The CA of a run that was cut off is kept, since it may be in use. `ca.pem` is written last.
base::Result<io::Issuer> first_ca(const std::string& path) {
    constexpr std::int64_t ca_lifetime_seconds = std::int64_t{3650} * 24 * 3600;
    const AsOwnerOf owner(path);
    if (const daemon::CaFolder folder(path); !io::is_missing(folder.path("ca.pem"))) {
        return folder.issuer();
    }
    const std::int64_t now = daemon::unix_seconds();
    const enrollment::Validity of_ca = enrollment::new_ca_validity(now, ca_lifetime_seconds);
    return io::Issuer::make({.name = "Jetway CA " + io::date_of(now),
                             .names = {},
                             .addresses = {},
                             .from = of_ca.from,
                             .until = of_ca.until});
}

base::Result<std::vector<NewMachine::File>> make_first_certificates(const NewMachine& machine) {
    const base::Result<io::Issuer> ca = first_ca(machine.certificates_folder());
    if (!ca) {
        return ca.error();
    }
    const enrollment::Validity validity = enrollment::new_validity(
        daemon::unix_seconds(), machine.lifetime.empty() ? config::Security{}.lifetime
                                                         : *base::parse_duration(machine.lifetime));
    io::Issuer::Request request = daemon::machine_request(machine.name, {machine.listen_host()});
    for (const base::Address& seed : machine.seeds) {
        request.add_host(seed.host);
    }
    request.from = validity.from;
    request.until = validity.until;
    const base::Result<io::Issued> own = ca->issue(request);
    if (!own) {
        return own.error();
    }
    return std::vector<NewMachine::File>{{"ca.key", ca->pem().key},
                                         {machine.name + ".key", own->key},
                                         {machine.name + ".pem", own->certificate},
                                         {"ca.pem", ca->pem().certificate}};
}

// Returns this machine if an earlier `init` with this file has finished.
std::optional<config::MachineConfig> present_issuer(const std::string& file) {
    const base::Result<std::string> text = io::read_regular_file(file, config::max_yaml_bytes);
    const config::Checked checked = text ? config::parse_deployment(*text) : config::Checked();
    if (!checked.deployment) {
        return std::nullopt;
    }
    const config::MachineConfig machine = certified_machine_of(*checked.deployment, file);
    const bool is_issuer = machine.security.issuer == machine.name &&
                           daemon::CaFolder(ca_folder_of(machine, file)).issuer() &&
                           daemon::load_certificates(machine, io::folder_of(file));
    return is_issuer ? std::optional(machine) : std::nullopt;
}

base::Result<void> check_same_init(const InitOptions& options,
                                   const std::vector<base::Address>& seeds,
                                   const config::MachineConfig& machine) {
    const std::string& file = options.setup.file;
    if (!options.setup.machine.empty() && options.setup.machine != machine.name) {
        return base::Error{
            "EEXIST", file + " says that this machine is " + machine.name +
                          ", and stays as it is. For a new mesh, name another file with --file"};
    }
    for (const base::Address& seed : seeds) {
        if (std::ranges::count(machine.seeds, seed.text(), &base::Address::text) == 0) {
            return setup_differs(file, "--address " + seed.text(), "seeds");
        }
    }
    const base::Result<base::Duration> lifetime = base::parse_duration(options.lifetime);
    if (!options.lifetime.empty() && (!lifetime || *lifetime != machine.security.lifetime)) {
        return setup_differs(file, "--lifetime " + options.lifetime, "security.lifetime");
    }
    return check_same_setup(options.setup, machine);
}

// `init` has found files in its way. That is no failure if they are its own result.
int repeat_init(const InitOptions& options, const std::vector<base::Address>& seeds,
                const base::Error& obstacle) {
    const std::optional<config::MachineConfig> machine = present_issuer(options.setup.file);
    const base::Result<void> same = machine ? check_same_init(options, seeds, *machine) : obstacle;
    if (!same) {
        return fail_setup(same.error());
    }
    print(machine->name + " is already the first machine of this mesh. Nothing has changed.\n");
    return exit_yes;
}

int init_mesh(const InitOptions& options) {
    const base::Result<std::vector<base::Address>> seeds =
        parse_issuer_addresses(options.addresses);
    if (!seeds) {
        return fail_setup(seeds.error());
    }
    const std::string name =
        options.setup.machine.empty() ? io::host_name() : options.setup.machine;
    base::Address listen = seeds->front();
    // HOST:PORT alone moves the listener, and keeps the scheme and path of the address.
    const bool is_place = options.setup.listen.find('/') == std::string::npos;
    const base::Result<base::Address> place =
        base::parse_address(base::with_listen_host(options.setup.listen));
    if (is_place && place) {
        listen.host = place->host;
        listen.port = place->port;
    }
    const bool is_as_given =
        !options.setup.listen.empty() && !(is_place && place && listen.is_websocket());
    NewMachine machine{.file = options.setup.file,
                       .name = name,
                       .issuer = name,
                       .seeds = *seeds,
                       .listen = is_as_given ? options.setup.listen : listen.text(),
                       .lifetime = options.lifetime};
    if (options.setup.listen.empty()) {
        machine.listen_everywhere(listen);
    }
    base::Result<void> done = enrollment::check_machine_name(name);
    SetupJournal journal("init", machine.certificates_folder());
    done = done && options.setup.names ? check_may_apply_names() : done;
    done = done ? machine.prepare(journal) : done;
    if (!done && done.error().code == "EEXIST") {
        return repeat_init(options, *seeds, done.error());
    }
    done = done ? journal.begin("") : done;
    if (done) {
        const auto files = make_first_certificates(machine);
        done = files ? machine.write(*files) : files.error();
    }
    if (!done) {
        return fail_setup(done.error());
    }
    print("Wrote " + machine.file + ". " + name + " is the first machine, and has the CA.\n" +
          "Back up " + io::folder_of(machine.certificates_folder()) + " and " +
          (is_packaged(machine.file) ? io::folder_of(machine.file) : machine.file) +
          ", and keep the backup secret.\n");
    const int exit_code = start_router(options.setup, name, false);
    const std::string with_file =
        is_packaged(machine.file) ? "" : " --file " + base::shell_word(machine.file);
    print(exit_code == exit_yes ? "To add a machine: jetway invite NAME" + with_file + "\n" : "");
    journal.finish();
    return exit_code;
}

}  // namespace

void add_init(CLI::App& verb, Context& context) {
    verb.footer(
        "Makes a CA and this machine's certificate, writes the deployment file, and\n"
        "restarts the packaged router. It never overwrites a file of your own. If you repeat\n"
        "the command, it changes nothing.\n\n"
        "Examples:\n"
        "  sudo jetway init --address hub.example:9001\n"
        "  jetway init --address 10.0.0.1:9001 --machine hub --file ~/mesh/deployment.yml");
    const auto options = std::make_shared<InitOptions>();
    verb.add_option("--address", options->addresses,
                    "where other machines reach this one, also wss://…; repeat it for more. "
                    "Without --listen, the router listens only at the port of the first")
        ->required()
        ->type_name("HOST:PORT")
        ->allow_extra_args(false);
    verb.add_option("--lifetime", options->lifetime,
                    "of the machines' certificates; 365d by default")
        ->type_name("DURATION");
    add_setup_options(verb, options->setup);
    verb.callback([options, &context] { context.exit_code = init_mesh(*options); });
}

}  // namespace jetway::cli
