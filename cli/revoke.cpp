// `jetway revoke`: signs a revocation with the CA's key, and gives it to a router of the mesh.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/spelling.h"
#include "cli/find_router.h"
#include "cli/machine_setup.h"
#include "cli/mesh_facts.h"
#include "cli/verbs.h"
#include "envelope/digest.h"
#include "faces/console/fields.h"
#include "faces/console/text.h"
#include "protocols/enrollment/validity.h"
#include "runtime/client/control.h"
#include "runtime/daemon/certificates/ca_folder.h"

namespace jetway::cli {

namespace {

struct RevokeOptions {
    std::string name;
    std::string file = packaged_deployment;
    std::string certs;
    bool force = false;
    bool clear_decisions = false;
    RouterOptions router;
};

base::Result<envelope::Revocation> sign_revocation(const RevokeOptions& options,
                                                   const std::string& folder_path,
                                                   bool has_issuer) {
    const AsOwnerOf owner(folder_path);
    const daemon::CaFolder folder(folder_path);
    const base::Result<io::Issuer> ca = folder.issuer();
    if (!ca) {
        return base::Error{ca.error().code,
                           ca.error().detail +
                               (ca.error().code == "ENOENT"
                                    ? ". This machine has no CA: revoke at the issuer, which "
                                      "`jetway members` shows, or name the CA's folder with --certs"
                                    : "")};
    }
    // All certificates from Jetway begin at least a second before they are made. So one that is made
    // right after this can be valid at once.
    envelope::Revocation revocation{.machine = options.name,
                                    .issued_until = daemon::unix_seconds() - 1};
    if (const std::optional<io::Certificate> latest = folder.certificate(options.name)) {
        // A member keeps its key, so the key covers a certificate from a clock that was ahead. With
        // that certificate's begin, the name would be blocked until then.
        if (!has_issuer ||
            latest->not_before <= revocation.issued_until + enrollment::clock_skew_max) {
            revocation.issued_until = std::max(revocation.issued_until, latest->not_before);
        } else {
            complain("the certificate of " + options.name + " begins " +
                     io::date_and_time_of(latest->not_before) +
                     ". If this machine's clock is behind, set it, and revoke again to cover all "
                     "earlier keys");
        }
        revocation.keys.push_back(latest->key);
        if (base::lower_case(latest->subject()) == base::lower_case(options.name)) {
            revocation.machine = latest->subject();
        }
    } else if (!options.force) {
        return base::Error{"no-route",
                           folder_path + " has no certificate of " + options.name +
                               ": see `jetway members`, or revoke the name with --force"};
    } else {
        // Routers before 0.3.0 would lock that machine out, and the others wouldn't.
        for (const auto& [machine, certificate] : folder.certificates()) {
            if (std::ranges::count(certificate.hosts, base::lower_case(options.name)) > 0) {
                return base::Error{"usage", options.name + " is a host name of the machine " +
                                                machine + ": expected the name of a machine"};
            }
        }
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
    return daemon::CaFolder(folder_path).add_revocation(revocation);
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

// False if the router keeps its link to the machine. Links end within a turn of its loop.
bool wait_until_unlinked(client::Runtime& runtime, client::Client& router,
                         const std::string& machine, base::Duration timeout) {
    constexpr base::Duration poll_interval = std::chrono::milliseconds(50);
    const auto is_link = [&machine](const envelope::Json& row) {
        return console::text_at(row, "machineId") == machine &&
               console::text_at(row, "state") == "up";
    };
    for (const base::Instant until = runtime.now() + timeout; runtime.now() < until;) {
        const auto answer = client::control(router, {"neighbours", nullptr, {}}, timeout);
        if (!answer || std::ranges::none_of(console::list_at(*answer, "neighbours"), is_link)) {
            return true;
        }
        runtime.wait_until([] { return false; }, runtime.now() + poll_interval);
    }
    return false;
}

// Lists the policies that the machine had set before it was revoked, and clears them if asked to.
base::Result<void> settle_decisions(client::Client& router, const MeshFacts& before,
                                    const std::string& machine, const RevokeOptions& options) {
    const base::Result<MeshFacts> now = read_mesh_facts(router, options.router.timeout);
    if (!now) {
        return now.error();
    }
    base::Result<void> done;
    bool has_left_any = false;
    for (const auto& [service, policy] : before.commanded) {
        if (policy.set_at != machine) {
            continue;
        }
        const auto present = now->commanded.find(service);
        bool stays = present != now->commanded.end() && present->second.set_at == machine;
        if (stays && options.clear_decisions) {
            const auto cleared = clear_commanded_policy(router, service, options.router.timeout);
            stays = !cleared;
            done = done ? cleared : done;
        }
        print(console::printable("It had set the policy of " + service + " to `" + policy.text +
                                 (stays ? "`, which stays in force." : "`, which is cleared.")) +
              "\n");
        has_left_any = has_left_any || stays;
    }
    print(has_left_any && !options.clear_decisions
              ? "To clear its decisions, run this command again with --clear-decisions.\n"
              : "");
    return done;
}

int revoke_machine(const RevokeOptions& options) {
    if (const base::Result<void> valid = enrollment::check_machine_name(options.name); !valid) {
        return fail_setup(valid.error());
    }
    int exit_code = exit_yes;
    const std::optional<CaPlace> ca = find_ca(options.certs, options.file, exit_code);
    if (!ca) {
        return exit_code;
    }
    const std::string& folder = ca->folder;
    const base::Result<envelope::Revocation> revocation =
        sign_revocation(options, folder, !ca->issuer.empty());
    if (!revocation) {
        return fail_setup(revocation.error());
    }
    client::Runtime runtime;
    const auto router = reach_router(runtime, options.router, exit_code);
    if (!router) {
        return exit_code;
    }
    const base::Result<MeshFacts> before = read_mesh_facts(*router, options.router.timeout);
    if (const auto published = publish_revocation(*router, *revocation, options.router.timeout);
        !published) {
        return fail_setup(published.error());
    }
    const base::Result<void> noted = note_revocation(folder, *revocation);
    if (!wait_until_unlinked(runtime, *router, revocation->machine, options.router.timeout)) {
        complain("the certificates of " + revocation->machine + " are revoked, but its link to " +
                 router->machine_id() +
                 " stays up. If the link has no TLS, write `security: {network: tls}` into every "
                 "file, and restart the routers. Otherwise check the clocks, and revoke again");
        return exit_negative;
    }
    print(revocation->machine + " is revoked. `jetway members` shows who has heard of it.\n");
    const base::Result<void> settled =
        before ? settle_decisions(*router, *before, revocation->machine, options) : before.error();
    return !noted ? fail_setup(noted.error()) : settled ? exit_yes : fail_setup(settled.error());
}

}  // namespace

void add_revoke(CLI::App& verb, Context& context) {
    verb.footer(
        "Run it where the CA's key is. All certificates that the machine has had so far\n"
        "stop working at every router. That can't be undone, but the name can get a new\n"
        "certificate from `jetway invite` or `jetway certs`.\n\n"
        "Examples:\n"
        "  sudo jetway revoke laptop\n"
        "  sudo jetway revoke laptop --clear-decisions\n"
        "  jetway revoke machine-c --certs certs");
    const auto options = std::make_shared<RevokeOptions>();
    verb.add_option("NAME", options->name, "the machine")->required();
    add_file_option(verb, options->file);
    verb.add_option("--certs", options->certs, "the folder with ca.key, instead of the file's")
        ->type_name("DIR");
    verb.add_flag("--force", options->force, "also if the folder has no certificate of that name");
    verb.add_flag("--clear-decisions", options->clear_decisions,
                  "also clear the policies that were set at that machine");
    add_router_options(verb, options->router);
    verb.callback([options, &context] { context.exit_code = revoke_machine(*options); });
}

}  // namespace jetway::cli
