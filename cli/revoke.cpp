// `jetway revoke`: signs a revocation with the CA's key, and gives it to a router of the mesh.
#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "base/spelling.h"
#include "cli/deployment_file.h"
#include "cli/find_router.h"
#include "cli/machine_setup.h"
#include "cli/verbs.h"
#include "envelope/digest.h"
#include "faces/console/fields.h"
#include "runtime/client/control.h"
#include "runtime/daemon/ca_folder.h"

namespace jetway::cli {

namespace {

struct RevokeOptions {
    std::string name;
    std::string file = packaged_deployment;
    std::string certs;
    bool force = false;
    RouterOptions router;
};

base::Result<envelope::Revocation> sign_revocation(const RevokeOptions& options,
                                                   const std::string& folder_path) {
    const AsOwnerOf owner(folder_path);
    const daemon::CaFolder folder(folder_path);
    const base::Result<io::Issuer> ca = folder.issuer();
    if (!ca) {
        return base::Error{
            ca.error().code,
            ca.error().detail +
                (ca.error().code == "ENOENT"
                     ? ": revoke at the machine that has the CA, or name its folder with --certs"
                     : "")};
    }
    // All certificates from Jetway begin at least a second before they are made. So one that is made
    // right after this can be valid at once.
    envelope::Revocation revocation{.machine = options.name,
                                    .issued_until = daemon::unix_seconds() - 1};
    if (const std::optional<io::Certificate> latest = folder.certificate(options.name)) {
        revocation.issued_until = std::max(revocation.issued_until, latest->not_before);
        revocation.keys.push_back(latest->key);
        if (base::lower_case(latest->subject()) == base::lower_case(options.name)) {
            revocation.machine = latest->subject();
        }
    } else if (!options.force) {
        return base::Error{"no-route",
                           folder_path + " has no certificate of " + options.name +
                               ": see `jetway members`, or revoke the name with --force"};
    }
    revocation.statement = envelope::revocation_statement(revocation);
    const base::Result<base::Bytes> signature = ca->sign(revocation.statement);
    if (!signature) {
        return signature.error();
    }
    revocation.signature = *signature;
    return revocation;
}

base::Result<void> note_revocation(const std::string& folder_path,
                                   const envelope::Revocation& revocation) {
    const AsOwnerOf owner(folder_path);
    const daemon::CaFolder folder(folder_path);
    base::Result<std::vector<envelope::Revocation>> all = folder.revocations();
    if (!all) {
        return all.error();
    }
    all->push_back(revocation);
    return folder.store_revocations(*all);
}

base::Result<void> publish_revocation(client::Client& router,
                                      const envelope::Revocation& revocation,
                                      base::Duration timeout) {
    const auto status = client::control(router, {"status", nullptr, {}}, timeout);
    if (status &&
        base::lower_case(console::text_at(console::object_at(*status, "certificate"), "issuer")) ==
            base::lower_case(revocation.machine)) {
        return base::Error{"forbidden", revocation.machine +
                                            " has the CA's key, so revoking can't "
                                            "lock it out: replace the CA"};
    }
    const envelope::Json arguments = {
        {"revoke", envelope::base64(envelope::pack_revocation(revocation))}};
    const auto answer = client::control(router, {"certificates", arguments, {}}, timeout);
    if (!answer) {
        return answer.error();
    }
    if (status && console::number_at(*status, "machines") < 2) {
        complain(router.machine_id() +
                 " has no links now: the others learn of it when they connect");
    }
    return {};
}

int revoke_machine(const RevokeOptions& options) {
    if (const base::Result<void> valid = enrollment::check_machine_name(options.name); !valid) {
        return fail_setup(valid.error());
    }
    int exit_code = exit_yes;
    std::string folder = options.certs;
    if (folder.empty()) {
        const std::optional<config::Deployment> deployment =
            read_deployment(options.file, exit_code);
        if (!deployment) {
            return exit_code;
        }
        folder = ca_folder_of(own_machine_of(*deployment), options.file);
    }
    const base::Result<envelope::Revocation> revocation =
        folder.empty()
            ? base::Error{"usage",
                          options.file + " has no certificates: name the CA's folder with --certs"}
            : sign_revocation(options, folder);
    if (!revocation) {
        return fail_setup(revocation.error());
    }
    client::Runtime runtime;
    const auto router = reach_router(runtime, options.router, exit_code);
    if (!router) {
        return exit_code;
    }
    if (const auto published = publish_revocation(*router, *revocation, options.router.timeout);
        !published) {
        return fail_setup(published.error());
    }
    print(revocation->machine + " is revoked. `jetway members` shows who has heard of it.\n");
    const base::Result<void> noted = note_revocation(folder, *revocation);
    return noted ? exit_yes : fail_setup(noted.error());
}

}  // namespace

void add_revoke(CLI::App& verb, Context& context) {
    verb.footer(
        "Run it where the CA's key is. All certificates that the machine has had so far\n"
        "stop working at every router. That can't be undone, but the name can get a new\n"
        "certificate from `jetway invite` or `jetway certs`.\n\n"
        "Examples:\n"
        "  sudo jetway revoke laptop\n"
        "  jetway revoke machine-c --certs certs");
    const auto options = std::make_shared<RevokeOptions>();
    verb.add_option("NAME", options->name, "the machine")->required();
    add_file_option(verb, options->file);
    verb.add_option("--certs", options->certs, "the folder with ca.key, instead of the file's")
        ->type_name("DIR");
    verb.add_flag("--force", options->force, "also if the folder has no certificate of that name");
    add_router_options(verb, options->router);
    verb.callback([options, &context] { context.exit_code = revoke_machine(*options); });
}

}  // namespace jetway::cli
