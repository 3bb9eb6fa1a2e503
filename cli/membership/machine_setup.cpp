#include "cli/membership/machine_setup.h"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "base/ensure.h"
#include "base/listen_address.h"
#include "base/plain_text.h"
#include "base/units.h"
#include "base/words.h"
#include "cli/deployment_file.h"
#include "cli/find_router.h"
#include "cli/machine/systemd.h"
#include "cli/names/names.h"
#include "cli/output.h"
#include "config/joined_file.h"
#include "envelope/digest.h"
#include "faces/console/fields.h"
#include "protocols/enrollment/token.h"
#include "runtime/client/control.h"
#include "runtime/daemon/certificates/ca_folder.h"
#include "runtime/daemon/certificates/certificates.h"
#include "runtime/daemon/certificates/mesh_copies.h"
#include "runtime/io/files/file.h"
#include "runtime/io/processes/process.h"
#include "runtime/io/sockets/listener.h"

namespace jetway::cli {

namespace {

// The SHA-256 of each deploy/install/deployment.yml that was ever packaged.
constexpr std::array packaged_deployment_hashes = {
    "952910b6fe439d6d19093e304c7e69b553ca2432bfcb959ac1707c3384d0611a",
    "a661d2f75a8123e8633d13b71b1f24a34400572cbd7282b58568f062c7060653",
};

// As the deployment file has it.
std::string state_setting(const std::string& file) {
    return is_packaged(file) ? packaged_state : "state";
}

std::string state_folder(const std::string& file) {
    return (std::filesystem::path(io::folder_of(file)) / state_setting(file)).lexically_normal();
}

std::string deployment_text(const NewMachine& machine) {
    const std::string user = sudo_user();
    return config::JoinedFile{
        .machine = machine.name,
        .issuer = machine.issuer,
        .seeds = machine.seeds,
        .listen = machine.listen,
        .state = state_setting(machine.file),
        .lifetime = machine.lifetime,
        .relays = machine.relays,
        .second_listen = machine.second_listen,
        .trusted_users = user.empty() ? std::vector<std::string>() : std::vector{user}}
        .text();
}

// True if its deployment file is written already. `--names` may have extended it.
bool has_its_file(const NewMachine& machine) {
    const auto text = io::read_regular_file(machine.file, config::max_yaml_bytes);
    return text && text->starts_with(deployment_text(machine));
}

base::Result<void> check_files_of(const NewMachine& machine, const SetupJournal& journal) {
    const std::string& file = machine.file;
    if (std::error_code ignored; std::filesystem::is_directory(file, ignored)) {
        return base::Error{"usage", "--file " + file + " is a folder: expected DIR/deployment.yml"};
    }
    if (!is_replaceable(file) && !(journal.is_unfinished() && has_its_file(machine))) {
        return base::Error{
            "EEXIST",
            file +
                " is your own, or of a mesh that this machine is in, so it stays as it is. "
                "Move it away, or name another with --file"};
    }
    for (const std::string& folder : {io::folder_of(file), state_folder(file)}) {
        if (base::Result<void> writable = check_writable(folder); !writable) {
            return writable;
        }
    }
    if (!io::is_missing(machine.certificates_folder() + "/ca.pem") && !journal.is_unfinished()) {
        return base::Error{"EEXIST",
                           machine.certificates_folder() +
                               " has the certificates of a mesh. Move it away to leave that mesh"};
    }
    return {};
}

base::Result<void> check_can_listen(const base::Address& address, const std::string& file) {
    io::Loop loop;
    const auto listener = io::Listener::open(loop, transport::Target(address).endpoint,
                                             [](std::unique_ptr<io::Stream>) {});
    if (listener) {
        return {};
    }
    const std::string other_remedy =
        listener.error().code != "EADDRINUSE" ? ""
        : has_packaged_unit(file)
            ? ". If the router has it, run `systemctl stop jetway.socket jetway`"
            : ", or stop the program that has it";
    return base::Error{
        listener.error().code,
        listener.error().detail + ": choose another address with --listen" + other_remedy};
}

base::Result<void> make_state_folder(const std::string& file) {
    const std::string folder = state_folder(file);
    const bool is_new = io::is_missing(folder);
    if (base::Result<void> made = io::make_folders(folder); !made) {
        return made;
    }
    struct stat found {};
    const bool is_roots = ::stat(folder.c_str(), &found) == 0 && found.st_uid == 0;
    const passwd* user = is_packaged(file) && (is_new || is_roots) ? ::getpwnam("jetway") : nullptr;
    if (user != nullptr && ::chown(folder.c_str(), user->pw_uid, user->pw_gid) != 0) {
        return base::Error{"EPERM", "can't give " + folder + " to the user jetway"};
    }
    return {};
}

bool wait_for_link(client::Runtime& runtime, client::Client& router) {
    constexpr base::Duration link_timeout = std::chrono::seconds(20);
    constexpr base::Duration poll_interval = std::chrono::milliseconds(50);
    for (const base::Instant until = runtime.now() + link_timeout; runtime.now() < until;) {
        const auto status = client::control(router, {"status", nullptr, {}}, link_timeout);
        if (status && console::number_at(*status, "machines") > 1) {
            return true;
        }
        runtime.wait_until([] { return false; }, runtime.now() + poll_interval);
    }
    return false;
}

int restart_router(const SetupOptions& options, const std::string& machine, bool needs_link) {
    if (options.no_start || !has_packaged_unit(options.file)) {
        print("Start the router, or restart it: " + start_command(options.file) + "\n");
        return exit_yes;
    }
    const std::string remedy =
        ": `journalctl -u jetway` says why. Mend that, and run `systemctl restart jetway`. This "
        "machine has its certificate, so don't repeat this command";
    if (!run_systemctl({"restart", "jetway.service"})) {
        complain("the router didn't start" + remedy);
        return exit_no_router;
    }
    ::unsetenv("JETWAY_SOCKET");  // it can name another router than the packaged one
    client::Runtime runtime;
    int exit_code = exit_yes;
    const auto router = reach_router(runtime, {}, exit_code);
    if (router && router->machine_id() != machine) {
        complain("the router runs as " + router->machine_id() +
                 ": remove JETWAY_MACHINE from its unit, and run `systemctl restart jetway`");
        return exit_negative;
    }
    if (router && needs_link && !wait_for_link(runtime, *router)) {
        complain("the router runs, but has no link yet" + remedy);
        return exit_timeout;
    }
    print(!router      ? ""
          : needs_link ? "The router runs, and is connected.\n"
                       : "The router runs.\n");
    return exit_code;
}

// Returns the file's text with a DNS listener, or an empty text if the file has one.
base::Result<std::string> with_names_setting(const std::string& file, const std::string& machine) {
    const base::Result<std::string> text = io::read_regular_file(file, config::max_yaml_bytes);
    if (!text) {
        return text.error();
    }
    const auto listens = [&machine](const std::string& content) {
        const config::Checked checked = config::parse_deployment(content);
        const auto own = checked.deployment ? checked.deployment->machine(machine) : std::nullopt;
        return own && !own->names.listen.empty();
    };
    if (listens(*text)) {
        return std::string();
    }
    std::string longer = *text + (text->ends_with('\n') ? "" : "\n") + names_setting() + "\n";
    if (!listens(longer)) {
        return base::Error{"usage", "--names can't extend " + file + ": write `" + names_setting() +
                                        "` into it, and run `jetway names " +
                                        base::shell_word(file) + " --apply`"};
    }
    return longer;
}

base::Result<void> add_names_setting(const std::string& file, const std::string& machine) {
    const base::Result<std::string> text = with_names_setting(file, machine);
    if (!text) {
        return text.error();
    }
    return text->empty() ? base::Result<void>() : io::write_file(file, *text, 0644);
}

}  // namespace

bool is_packaged(const std::string& file) {
    std::error_code ignored;
    return std::filesystem::absolute(file, ignored).lexically_normal() == packaged_deployment;
}

bool has_packaged_unit(const std::string& file) {
    return is_packaged(file) && run_systemctl({"cat", "jetway.service"});
}

AsOwnerOf::AsOwnerOf(const std::string& folder) {
    struct stat found {};
    // A link belongs to whoever has made it.
    if (::geteuid() != 0 || ::lstat(folder.c_str(), &found) != 0 ||
        (found.st_uid == 0 && ::stat(folder.c_str(), &found) != 0) || found.st_uid == 0) {
        return;
    }
    own_group_ = ::getegid();
    ensure(::setegid(found.st_gid) == 0 && ::seteuid(found.st_uid) == 0, "root can be any user");
}

AsOwnerOf::~AsOwnerOf() {
    if (own_group_) {
        ensure(::seteuid(0) == 0 && ::setegid(*own_group_) == 0, "root gets its rights back");
    }
}

void add_file_option(CLI::App& verb, std::string& file) {
    verb.add_option("--file", file, "the deployment file")
        ->capture_default_str()
        ->type_name("FILE");
}

void add_setup_options(CLI::App& verb, SetupOptions& options) {
    verb.add_option("--machine", options.machine,
                    "the name of this machine; the host name by default")
        ->type_name("NAME");
    verb.add_option("--listen", options.listen,
                    "where other machines connect; by default the mesh's port on all interfaces")
        ->type_name("HOST:PORT");
    add_file_option(verb, options.file);
    verb.add_flag("--no-start", options.no_start, "don't restart the packaged router");
    verb.add_flag("--names", options.names,
                  "also set up this machine's DNS, so that `psql -h db` reaches the service db");
}

base::Result<std::vector<base::Address>> parse_issuer_addresses(
    const std::vector<std::string>& texts) {
    std::vector<base::Address> addresses;
    for (const std::string& text : texts) {
        const base::Result<base::Address> address =
            base::parse_address(text, base::Address::Scheme::tls);
        if (!address) {
            return base::Error{"usage", "--address: " + address.error().detail};
        }
        if (!address->is_encrypted() || base::is_wildcard_host(address->host)) {
            return base::Error{"usage", "--address " + text +
                                            ": expected HOST:PORT or wss://…, "
                                            "where other machines reach this one"};
        }
        addresses.push_back(*address);
    }
    if (addresses.size() > enrollment::Token::addresses_max) {
        return base::Error{"usage", "--address: expected at most " +
                                        std::to_string(enrollment::Token::addresses_max)};
    }
    return addresses;
}

std::string own_machine_name(const config::Deployment& deployment) {
    const char* variable = std::getenv("JETWAY_MACHINE");
    return variable != nullptr && *variable != '\0' ? variable
           : !deployment.own_machine.empty()        ? deployment.own_machine
                                                    : io::host_name();
}

config::MachineConfig own_machine_of(const config::Deployment& deployment) {
    const std::optional<config::MachineConfig> own =
        deployment.machine(own_machine_name(deployment));
    return own ? *own : deployment.machines.front();
}

config::MachineConfig certified_machine_of(const config::Deployment& deployment,
                                           const std::string& file) {
    const auto is_certified = [&file](const config::MachineConfig& machine) {
        return machine.security.complete() &&
               !io::is_missing(daemon::certificate_files(machine, io::folder_of(file)).certificate);
    };
    const config::MachineConfig own = own_machine_of(deployment);
    const std::optional<config::MachineConfig> named = deployment.machine(deployment.own_machine);
    return named && is_certified(*named) && !is_certified(own) ? *named : own;
}

std::string ca_folder_of(const config::MachineConfig& machine, const std::string& file) {
    return machine.security.complete()
               ? io::folder_of(daemon::certificate_files(machine, io::folder_of(file)).ca)
               : std::string();
}

std::optional<CaPlace> find_ca(const std::string& certs, const std::string& file, int& exit_code) {
    if (!certs.empty()) {
        return CaPlace{certs, {}};
    }
    const std::optional<config::Deployment> deployment = read_deployment(file, exit_code);
    if (!deployment) {
        return std::nullopt;
    }
    const config::MachineConfig machine = with_appointment(own_machine_of(*deployment), file);
    if (!machine.security.complete()) {
        exit_code = fail_setup(
            {"usage",
             file +
                 (machine.security.shares_secret
                      ? " has no certificates, so its machines share one secret, and each can take "
                        "any name. To keep one out, give the others a new secret, or make the mesh "
                        "with `jetway init`. If the mesh has a CA, name its folder with --certs"
                      : " has no certificates: name the CA's folder with --certs")});
        return std::nullopt;
    }
    return CaPlace{ca_folder_of(machine, file), machine.security.issuer, machine.security.lifetime};
}

bool is_replaceable(const std::string& file) {
    constexpr std::size_t packaged_bytes_max = 4'096;
    const base::Result<std::string> text = io::read_regular_file(file, packaged_bytes_max);
    return io::is_missing(file) ||
           (text &&
            std::ranges::count(packaged_deployment_hashes,
                               envelope::sha256_hex(base::as_bytes(base::plain_text(*text)))) > 0);
}

base::Result<void> check_writable(const std::string& folder) {
    std::string existing = folder;
    while (io::is_missing(existing) && existing != io::folder_of(existing)) {
        existing = io::folder_of(existing);
    }
    std::error_code ignored;
    if (!std::filesystem::is_directory(existing, ignored) ||
        ::access(existing.c_str(), W_OK | X_OK) != 0) {
        return base::Error{"EACCES", "can't write to " + existing};
    }
    return {};
}

base::Error setup_differs(const std::string& file, const std::string& option,
                          const std::string& key) {
    const std::string further =
        key == "names"
            ? ". The usual value is {listen: [\"127.0.0.1:53\"]}. Then run `jetway names " +
                  base::shell_word(file) + " --apply`"
            : "";
    return {"EEXIST", "this machine is set up already, but not with " + option + ", and " + file +
                          " stays as it is. Change `" + key + "` there, and reload the router" +
                          further};
}

base::Result<void> check_same_setup(const SetupOptions& options,
                                    const config::MachineConfig& machine) {
    const std::string text = base::with_listen_host(options.listen);
    const auto is_wanted = [&text](const base::Address& present) {
        const base::Result<base::Address> wanted = base::parse_address(text);
        const bool is_place = text.find('/') == std::string::npos;
        return wanted && (is_place ? wanted->host == present.host && wanted->port == present.port
                                   : wanted->text() == present.text());
    };
    if (!text.empty() && std::ranges::none_of(machine.listen, is_wanted)) {
        return setup_differs(options.file, "--listen " + options.listen, "listen");
    }
    return options.names && machine.names.listen.empty()
               ? setup_differs(options.file, "--names", "names")
               : base::Result<void>();
}

base::Result<void> check_takes_names(const std::string& file, const std::string& machine) {
    const base::Result<std::string> text = with_names_setting(file, machine);
    if (!text) {
        return text.error();
    }
    return text->empty() ? base::Result<void>() : check_writable(io::folder_of(file));
}

std::string NewMachine::certificates_folder() const {
    return state_folder(file) + "/certs";
}

void NewMachine::listen_everywhere(base::Address address) {
    const io::Ipv6Support support = io::ipv6_support();
    address.host = support == io::Ipv6Support::dual_stack ? "::" : "0.0.0.0";
    listen = address.text();
    address.host = "::";
    second_listen = support == io::Ipv6Support::separate ? address.text() : "";
}

std::string NewMachine::listen_host() const {
    const base::Result<base::Address> address = base::parse_address(listen);
    return address ? address->host : "";
}

base::Result<void> NewMachine::prepare(SetupJournal& journal) const {
    if (base::Result<void> free = check_files_of(*this, journal); !free) {
        return free;
    }
    const config::Checked checked = config::parse_deployment(deployment_text(*this));
    if (!checked.deployment) {
        return base::Error{"usage", checked.problems.front().text};
    }
    if (const std::string doubt = base::doubt_about_duration(lifetime); !doubt.empty()) {
        complain("warning: --lifetime: " + doubt);
    }
    const config::MachineConfig machine = *checked.deployment->machine(name);
    if (!config::insecure_listeners(machine).empty()) {
        return base::Error{"usage", "--listen " + listen + " would not be encrypted"};
    }
    // With the file of a run that was cut off, the router may be listening already.
    base::Result<void> done = listen.empty() || has_its_file(*this)
                                  ? base::Result<void>()
                                  : check_can_listen(machine.listen.front(), file);
    done = done ? io::make_folders(io::folder_of(file)) : done;
    done = done ? make_state_folder(file) : done;
    done = done ? journal.lock() : done;
    return done ? check_files_of(*this, journal) : done;  // another command may have come first
}

base::Result<void> write_certificates(const std::string& folder,
                                      const std::vector<NewMachine::File>& files) {
    const AsOwnerOf owner(io::is_missing(folder) ? io::folder_of(folder) : folder);
    if (base::Result<void> made = io::make_private_folder(folder); !made) {
        return made;
    }
    for (const auto& [name, content] : files) {
        const std::string path = std::filesystem::path(folder) / name;
        if (base::Result<void> written = name.ends_with(".key")
                                             ? io::write_key_file(path, content)
                                             : io::write_file(path, content, 0644);
            !written) {
            return written;
        }
    }
    return {};
}

base::Result<void> NewMachine::write(const std::vector<File>& files) const {
    {
        const AsOwnerOf owner(state_folder(file));
        base::Result<void> done;
        // A join that was cut off can have left the rules of another mesh.
        if (const SetupJournal join("join", certificates_folder()); join.is_unfinished()) {
            done = io::remove_file(certificates_folder() + "/" + daemon::mesh_copy_of_folder);
            if (done && name == issuer) {
                join.finish();  // or a later join could replace the new CA
            }
        }
        done = done ? write_certificates(certificates_folder(), files) : done;
        if (!done) {
            return done;
        }
    }
    return has_its_file(*this) ? io::sync_folder(io::folder_of(file))
                               : io::write_file(file, deployment_text(*this), 0644);
}

std::string start_command(const std::string& file) {
    return has_packaged_unit(file) ? "systemctl restart jetway"
                                   : "jetway run " + base::shell_word(file);
}

int start_router(const SetupOptions& options, const std::string& machine, bool needs_link) {
    const base::Result<void> named =
        options.names ? add_names_setting(options.file, machine) : base::Result<void>();
    const int exit_code = restart_router(options, machine, needs_link);
    if (!named) {
        return fail_setup(named.error());
    }
    return options.names && exit_code == exit_yes ? apply_names(options.file, machine) : exit_code;
}

int fail_setup(const base::Error& error) {
    const bool needs_root = (error.code == "EACCES" || error.code == "EPERM") && ::geteuid() != 0;
    complain(error.detail + (needs_root ? ": run it with sudo" : ""));
    return exit_code_of(error.code);
}

config::MachineConfig with_appointment(config::MachineConfig machine, const std::string& file) {
    const std::string folder = ca_folder_of(machine, file);
    const AsOwnerOf owner(folder);
    const std::optional<enrollment::Appointment> appointment =
        daemon::CaFolder(folder).appointment();
    if (appointment && appointment->promotions > 0 && !machine.security.issuer.empty()) {
        const bool was_issuer =
            std::exchange(machine.security.issuer, appointment->issuer) == machine.name;
        if (!was_issuer && !machine.written.contains("security.lifetime")) {
            machine.security.lifetime = std::chrono::seconds(appointment->lifetime_seconds);
        }
    }
    return machine;
}

}  // namespace jetway::cli
