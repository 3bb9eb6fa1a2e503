// What `init`, `invite`, `join`, `revoke` and `apply` share: a machine's files, their owner, and its router.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "base/address.h"
#include "cli/cli11_fwd.h"
#include "cli/membership/setup_journal.h"
#include "config/deployment.h"

namespace jetway::cli {

inline constexpr const char* packaged_deployment = "/etc/jetway/deployment.yml";
inline constexpr const char* packaged_state = "/var/lib/jetway";

bool is_packaged(const std::string& file);
// True if systemd runs the router of this file.
bool has_packaged_unit(const std::string& file);

// While it exists, root acts as the owner of a folder. So the router can use the files, and a link
// that the router's user has put there can't make root write elsewhere.
class AsOwnerOf {
public:
    explicit AsOwnerOf(const std::string& folder);
    ~AsOwnerOf();
    AsOwnerOf(const AsOwnerOf&) = delete;
    AsOwnerOf& operator=(const AsOwnerOf&) = delete;

private:
    std::optional<gid_t> own_group_;  // set if the user was changed
};

struct SetupOptions {
    std::string file = packaged_deployment;
    std::string machine;
    std::string listen;
    bool no_start = false;
    bool names = false;
};
void add_file_option(CLI::App& verb, std::string& file);
void add_setup_options(CLI::App& verb, SetupOptions& options);

// The addresses of an issuer, which need TLS. Errors have the code `usage`.
base::Result<std::vector<base::Address>> parse_issuer_addresses(
    const std::vector<std::string>& texts);

// The machine that `jetway run` takes without --machine.
std::string own_machine_name(const config::Deployment& deployment);
// This machine's part of a deployment, or any part if the file doesn't know this machine.
config::MachineConfig own_machine_of(const config::Deployment& deployment);
// The same, but the file's `machine` wins over a JETWAY_MACHINE that has no certificate here.
config::MachineConfig certified_machine_of(const config::Deployment& deployment,
                                           const std::string& file);
// The folder of its `ca.pem`; empty if it has no certificates.
std::string ca_folder_of(const config::MachineConfig& machine, const std::string& file);

// The machine with the issuer and the lifetime that are in force after a promotion.
config::MachineConfig with_appointment(config::MachineConfig machine, const std::string& file);

struct CaPlace {
    std::string folder;
    std::string issuer;         // `security.issuer`; may be empty
    base::Duration lifetime{};  // `security.lifetime`
};
// The folder `certs`, or else that of the deployment file. On failure it prints why, and sets
// `exit_code`.
std::optional<CaPlace> find_ca(const std::string& certs, const std::string& file, int& exit_code);

// True if the file is missing, or is the one from the package.
bool is_replaceable(const std::string& file);
// Fails unless this user can write to the folder, or make it.
base::Result<void> check_writable(const std::string& folder);

// The error of a repeated command whose `option` doesn't match the `key` of the file.
base::Error setup_differs(const std::string& file, const std::string& option,
                          const std::string& key);
// Fails unless the machine has the settings of --listen and --names.
base::Result<void> check_same_setup(const SetupOptions& options,
                                    const config::MachineConfig& machine);
// Fails if --names can't extend this file.
base::Result<void> check_takes_names(const std::string& file, const std::string& machine);

// A machine that gets its first deployment file.
struct NewMachine {
    std::string file;
    std::string name{};
    std::string issuer{};
    std::vector<base::Address> seeds{};
    std::string listen{};    // empty: nowhere
    std::string lifetime{};  // empty: the default
    bool relays = true;
    std::string second_listen{};

    // Listens at this address's port on all interfaces, with each IP version that the kernel has.
    void listen_everywhere(base::Address address);
    std::string certificates_folder() const;
    std::string listen_host() const;
    // Finds all that would keep write() from working, or the router from starting. Only if there is
    // nothing, it makes the folders and locks the journal.
    base::Result<void> prepare(SetupJournal& journal) const;

    struct File {
        std::string name;  // in certificates_folder()
        std::string content;
    };
    base::Result<void> write(const std::vector<File>& files) const;
};

// New keys are only for their owner.
base::Result<void> write_certificates(const std::string& folder,
                                      const std::vector<NewMachine::File>& files);

// The command that starts the router of this file, or restarts it.
std::string start_command(const std::string& file);
// Restarts the packaged router, or says how to start one. With `needs_link`, it waits until the
// router has joined the others. With `options.names`, it also sets up DNS. Returns the exit code.
int start_router(const SetupOptions& options, const std::string& machine, bool needs_link);

// Prints the error, and returns its exit code.
int fail_setup(const base::Error& error);

}  // namespace jetway::cli
