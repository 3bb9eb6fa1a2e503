// `jetway join`: gets this machine a certificate with a token, and writes its deployment file.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdlib>

#include "cli/machine/systemd.h"
#include "cli/membership/join_machine.h"
#include "cli/membership/moved_issuer.h"
#include "cli/verbs.h"
#include "runtime/daemon/certificates/ca_folder.h"

namespace jetway::cli {

namespace {

struct JoinOptions {
    SetupOptions setup;
    std::string token;
    std::string token_file;
    bool no_relay = false;
};

base::Result<enrollment::Token> read_join_token(const JoinOptions& options) {
    if (options.token.empty()) {
        return take_join_token(options.token_file);
    }
    if (!options.token_file.empty()) {
        return base::Error{"usage", "expected a TOKEN or --token-file, but not both"};
    }
    return options.token == "-" ? take_join_token("-") : enrollment::parse_token(options.token);
}

// The router must take the route that this command could take.
base::Result<void> pass_proxy_on(const std::string& file, const transport::ProxySettings& proxy) {
    if (proxy.url.empty()) {
        return {};
    }
    if (!is_packaged(file)) {
        print("This command had a proxy. Give the router the same `https_proxy` and `no_proxy`.\n");
        return {};
    }
    base::Result<void> stored = store_packaged_proxy(proxy);
    print(stored ? std::string("Wrote ") + packaged_proxy_file +
                       ", so that the router has the same proxy.\n"
                 : "");
    return stored;
}

void say_if_host_is_missing(const io::Certificate& certificate, const std::string& host) {
    const io::Issuer::Request wanted = daemon::machine_request(certificate.subject(), {host});
    const auto lacks = [](const auto& all, const auto& one) {
        return !one.empty() && std::ranges::count(all, one.front()) == 0;
    };
    if (!base::is_loopback_host(host) && (lacks(certificate.hosts, wanted.hosts) ||
                                          lacks(certificate.addresses, wanted.addresses))) {
        print("The certificate lacks " + host +
              ". Routers don't need it, but HTTPS clients do: see `jetway invite --host`.\n");
    }
}

int join_mesh(const JoinOptions& options) {
    const base::Result<enrollment::Token> token = read_join_token(options);
    if (!token) {
        return fail_setup(token.error());
    }
    const std::string& file = options.setup.file;
    const base::Result<JoinOutcome> joined =
        join_machine({.setup = options.setup, .token = *token, .relays = !options.no_relay});
    if (!joined) {
        return fail_setup(joined.error());
    }
    const std::string name = joined->certificate.subject();
    if (const char* other = std::getenv("JETWAY_MACHINE");
        other != nullptr && *other != '\0' && other != name) {
        complain("warning: this machine is " + name + ", so unset JETWAY_MACHINE for its router");
    }
    if (joined->why_unconfirmed) {
        complain("warning: " + token->issuer + " has not said whether this machine is revoked: " +
                 joined->why_unconfirmed->detail);
    }
    if (const std::string ignored = ignored_part_of(*token, options.setup.machine, *joined);
        !ignored.empty()) {
        complain("warning: " + ignored);
    }
    // A boot script that repeats its token must not undo an edit of the seeds.
    const bool is_new_token =
        joined->journal
            ? joined->has_kept_file
            : envelope::read_claims(joined->certificate.uris).token != id_of_token(*token);
    const base::Result<std::string> seeds = is_new_token && !joined->why_unconfirmed
                                                ? follow_moved_issuer(file, *token)
                                                : std::string();
    const bool has_moved = seeds && !seeds->empty();
    if (!seeds) {
        complain("warning: " + seeds.error().detail);
    } else if (has_moved) {
        print("The issuer answers at no seed of " + file + ". Added " + *seeds + ".\n");
    }
    if (!joined->journal) {
        print("This machine has already joined as " + name +
              (has_moved ? ". Reload its router.\n" : ". Nothing has changed.\n"));
        return exit_yes;
    }
    print((joined->has_kept_file ? "Kept " : "Wrote ") + file + ". This machine has joined as " +
          name + ".\n");
    say_if_host_is_missing(joined->certificate, joined->listen_host);
    if (const base::Result<void> passed = pass_proxy_on(file, joined->proxy); !passed) {
        return fail_setup(passed.error());
    }
    const int exit_code = start_router(options.setup, name, true);
    joined->journal->finish();
    return exit_code;
}

}  // namespace

void add_join(CLI::App& verb, Context& context) {
    verb.footer(
        "Gets a certificate, writes the deployment file, and restarts the packaged router.\n"
        "The key never leaves this machine. A machine whose certificate has expired or is\n"
        "revoked joins again with a new token, and keeps its deployment file. On a member, the\n"
        "command only adds the address of an issuer that has moved.\n\n"
        "JETWAY_JOIN_TOKEN can hold the token. JETWAY_MACHINE takes the place of the host name.\n\n"
        "Examples:\n"
        "  sudo jetway join jetway1-kbZ0bHM6…\n"
        "  sudo jetway join jetway1-kbZ0bHM6… --names\n"
        "  sudo https_proxy=http://proxy.example:3128 jetway join jetway1-kbZ0bHM6…\n"
        "  sudo jetway join --token-file token --machine edge-17\n"
        "  ssh hub sudo jetway invite store | sudo jetway join -");
    const auto options = std::make_shared<JoinOptions>();
    verb.add_option("TOKEN", options->token, "from `jetway invite`; - for standard input");
    verb.add_option("--token-file", options->token_file,
                    "read the token from this file; - for standard input")
        ->type_name("FILE");
    verb.add_flag("--no-relay", options->no_relay,
                  "carry no traffic between other machines: for laptops and metered links");
    add_setup_options(verb, options->setup);
    verb.callback([options, &context] { context.exit_code = join_mesh(*options); });
}

}  // namespace jetway::cli
