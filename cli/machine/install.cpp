// `jetway install` and `jetway uninstall`: what the Debian package does, for any system with
// systemd. The files have the same places as with `cmake --install`. If either command is cut off,
// repeating it finishes the work.
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <filesystem>

#include "cli/agent/python_library.h"
#include "cli/help/manual.h"
#include "cli/machine/systemd.h"
#include "cli/membership/machine_setup.h"
#include "cli/output.h"
#include "cli/verbs.h"
#include "jetway_installed_files.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

namespace {

constexpr const char* running_program = "/proc/self/exe";
constexpr const char* installed_units_folder = "/usr/local/lib/systemd/system/";
constexpr const char* installed_sysusers_file = "/usr/local/lib/sysusers.d/jetway.conf";
constexpr const char* installed_python_zip = "/usr/local/share/jetway/python.zip";
// install.sh makes this link where sudo doesn't search /usr/local/bin.
constexpr const char* link_for_sudo = "/usr/bin/jetway";
// It tells a first installation that was cut off from units that the operator has disabled.
constexpr const char* unfinished_install_file = "/usr/local/lib/jetway-unfinished-install";

struct InstalledFile {
    std::string path;
    std::string content;
    unsigned mode = 0644;
};

// All files besides the program and the deployment file.
std::vector<InstalledFile> supporting_files(const CLI::App& app) {
    const std::string share = "/usr/local/share/";
    std::vector<InstalledFile> files = {
        {installed_sysusers_file, installed::sysusers},
        {installed_python_zip, std::string(python_zip())},
        {share + "man/man1/jetway.1", manual_page(app)},
        {share + "man/man5/deployment.yml.5", deployment_page()},
        {share + "bash-completion/completions/jetway", bash_completion(app)},
        {share + "zsh/site-functions/_jetway", zsh_completion(app)},
        {share + "fish/vendor_completions.d/jetway.fish", fish_completion(app)}};
    for (const auto& [name, text] : installed::units) {
        files.push_back({std::string(installed_units_folder) + name, text});
    }
    return files;
}

base::Result<void> check_may_install() {
    if (io::is_missing("/run/systemd/system")) {
        return base::Error{"ENOTSUP",
                           "systemd doesn't run here. Let this system's service manager start "
                           "`jetway run FILE` or `jetway agent`"};
    }
    if (!io::is_missing("/lib/systemd/system/jetway.service") ||
        !io::is_missing("/usr/lib/systemd/system/jetway.service")) {
        return base::Error{"EEXIST",
                           "Jetway's package is installed. Upgrade it with apt-get, or first run "
                           "`apt-get remove jetway`, which keeps this machine's identity"};
    }
    if (::geteuid() != 0) {
        return base::Error{"EPERM", "only root can install or remove Jetway"};
    }
    return {};
}

// Stops at the first command that fails.
base::Result<void> run_programs(const std::vector<std::vector<std::string>>& commands) {
    for (const std::vector<std::string>& command : commands) {
        if (const base::Result<std::string> output = run_system_program(command); !output) {
            return output.error();
        }
    }
    return {};
}

// An upgrade must not stop a router that couldn't start again.
base::Result<void> check_installed_deployment() {
    if (io::is_missing(packaged_deployment)) {
        return {};
    }
    const auto checked = run_system_program({running_program, "check", packaged_deployment});
    if (checked) {
        return {};
    }
    const std::string& failure = checked.error().detail;  // it begins with the program's path
    return base::Error{"config", "nothing was installed, because this version's `jetway check`" +
                                     failure.substr(std::min(failure.find(' '), failure.size()))};
}

base::Result<void> write_installed_files(const CLI::App& app) {
    constexpr std::size_t program_bytes_max = std::size_t{1} << 30U;
    base::Result<std::string> program = io::read_file(running_program, program_bytes_max);
    if (!program) {
        return program.error();
    }
    std::vector<InstalledFile> files = supporting_files(app);
    files.insert(files.begin(), InstalledFile{installed::program, std::move(*program), 0755});
    if (io::is_missing(std::string(installed_units_folder) + "jetway.service")) {
        files.insert(files.begin(), InstalledFile{unfinished_install_file, ""});
    }
    if (io::is_missing(packaged_deployment)) {
        files.push_back({packaged_deployment, installed::deployment});
    }
    base::Result<void> done;
    for (const InstalledFile& file : files) {
        done = done ? io::make_folders(io::folder_of(file.path)) : done;
        done = done ? io::write_file(file.path, file.content, file.mode) : done;
    }
    return done;
}

base::Result<void> load_installed_units() {
    base::Result<void> done = run_programs(
        {{"systemd-sysusers", installed_sysusers_file}, {"systemctl", "daemon-reload"}});
    if (const std::string user = sudo_user(); done && !user.empty()) {
        if (const auto added = run_programs({{"usermod", "-aG", "jetway", "--", user}}); !added) {
            complain("warning: " + user + " can't offer services yet: " + added.error().detail);
        }
    }
    if (done && !io::is_missing(unfinished_install_file)) {
        done =
            run_programs({{"systemctl", "enable", "--force", "jetway.socket", "jetway.service"}});
    }
    return done ? io::remove_file(unfinished_install_file) : done;
}

// The socket stays open in an upgrade, so that programs wait. The restart returns when the router
// has told systemd that it is ready.
base::Result<void> start_installed_router() {
    if (!run_systemctl({"restart", "jetway.service"})) {
        return base::Error{"failed",
                           "the files are installed, but the router didn't start: `journalctl -u "
                           "jetway` says why"};
    }
    const base::Result<std::string> command =
        run_system_program({"systemctl", "show", "--property=ExecStart", "jetway.service"});
    if (!command || command->find(installed::program) == std::string::npos) {
        return base::Error{"failed",
                           std::string("jetway.service doesn't run ") + installed::program +
                               ": `systemctl cat jetway` shows the file that overrides it"};
    }
    for (const char* unit : {"jetway-ingress.service", "jetway-names.service"}) {
        if (run_systemctl({"is-active", unit}) && !run_systemctl({"restart", unit})) {
            return base::Error{"failed",
                               std::string("the router runs, but ") + unit + " didn't start again"};
        }
    }
    return {};
}

int install_jetway(const CLI::App& app) {
    const bool is_upgrade = !io::is_missing(std::string(installed_units_folder) + "jetway.service");
    base::Result<void> done = check_may_install();
    done = done ? check_installed_deployment() : done;
    done = done ? write_installed_files(app) : done;
    done = done ? load_installed_units() : done;
    const bool is_enabled = done && run_systemctl({"is-enabled", "jetway.service"});
    const bool shall_run = done && (is_enabled || run_systemctl({"is-active", "jetway.service"}));
    done = shall_run ? start_installed_router() : done;
    if (!done) {
        return fail_setup(done.error());
    }
    print(std::string(is_upgrade ? "Replaced " : "Installed ") + installed::program +
          (is_enabled  ? ". The router runs, and starts at boot.\n"
           : shall_run ? ". The router runs, and jetway.service stays disabled.\n"
                       : ". jetway.service stays disabled and stopped.\n"));
    if (is_replaceable(packaged_deployment)) {
        print("To connect machines: jetway init --address HOST:PORT, or jetway join TOKEN\n");
    }
    return exit_yes;
}

base::Result<void> stop_installed_units() {
    std::vector<std::string> command = {"systemctl", "disable", "--now"};
    const std::size_t size_without_units = command.size();
    for (const auto& [name, text] : installed::units) {
        if (!io::is_missing(std::string(installed_units_folder) + name)) {
            command.emplace_back(name);
        }
    }
    if (command.size() > size_without_units) {
        if (base::Result<void> stopped =
                run_programs({{running_program, "names", "--undo"}, command});
            !stopped) {
            return stopped;
        }
        std::error_code ignored;
        std::filesystem::remove_all("/run/jetway", ignored);
    }
    if (run_systemctl({"is-active", "jetway.service"})) {
        return base::Error{"EBUSY",
                           "jetway.service still runs, so nothing was removed. Stop it first"};
    }
    return {};
}

base::Result<void> purge_installed_state() {
    std::error_code failed;
    for (const char* path :
         {packaged_deployment, packaged_proxy_file, packaged_state, "/etc/jetway/agent.env",
          "/var/lib/jetway-agent", "/var/lib/private/jetway-agent"}) {
        std::filesystem::remove_all(path, failed);
        if (failed) {
            return base::Error{"failed",
                               std::string("can't remove ") + path + ": " + failed.message()};
        }
    }
    // The user stays while files such as keys may belong to it. A new user could get its number.
    std::filesystem::remove(io::folder_of(packaged_deployment), failed);
    if (failed ||
        (run_system_program({"id", "jetway"}) && !run_system_program({"userdel", "jetway"}))) {
        print("The user jetway stays, and so do your own files in /etc/jetway.\n");
    }
    return {};
}

int uninstall_jetway(const CLI::App& app, bool purges) {
    base::Result<void> done = check_may_install();
    done = done ? stop_installed_units() : done;
    for (const InstalledFile& file : supporting_files(app)) {
        done = done ? io::remove_file(file.path) : done;
    }
    done = done ? run_programs({{"systemctl", "daemon-reload"}}) : done;
    done = done && purges ? purge_installed_state() : done;
    if (done) {
        ::rmdir(io::folder_of(installed_python_zip).c_str());
    }
    std::error_code ignored;
    if (done && std::filesystem::read_symlink(link_for_sudo, ignored) == installed::program) {
        done = io::remove_file(link_for_sudo);
    }
    done = done ? io::remove_file(installed::program) : done;
    if (!done) {
        return fail_setup(done.error());
    }
    print(purges ? "Jetway is removed, with this machine's identity and state.\n"
                 : "Jetway is removed. Any files in /etc/jetway and /var/lib/jetway stay.\n");
    return exit_yes;
}

}  // namespace

void add_install(CLI::App& verb, Context& context) {
    verb.footer(
        "Copies this program to /usr/local/bin, adds its systemd units, its user and its\n"
        "manual, and starts the router. To upgrade, run it with the newer program.\n\n"
        "Examples:\n"
        "  sudo ./jetway install");
    verb.callback([&verb, &context] { context.exit_code = install_jetway(*verb.get_parent()); });
}

void add_uninstall(CLI::App& verb, Context& context) {
    verb.footer(
        "Stops the router, and undoes `jetway names` and `jetway install`. The machine keeps\n"
        "its configuration, certificates and state.\n\n"
        "Examples:\n"
        "  sudo jetway uninstall");
    const auto purges = std::make_shared<bool>(false);
    verb.add_flag(
        "--purge", *purges,
        "also remove the deployment file, the state, the keys, and the CA of `jetway init`");
    verb.callback([&verb, &context, purges] {
        context.exit_code = uninstall_jetway(*verb.get_parent(), *purges);
    });
}

}  // namespace jetway::cli
