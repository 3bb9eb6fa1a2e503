// `jetway control-plane`: gives every ingress that connects the rules of one routing file.
#include "runtime/ingress/control_plane.h"

#include <CLI/CLI.hpp>
#include <memory>
#include <string>
#include <vector>

#include "base/listen_address.h"
#include "cli/output.h"
#include "cli/queued_output.h"
#include "cli/verbs.h"
#include "faces/console/text.h"

namespace jetway::cli {

namespace {

struct PlaneOptions {
    std::string file;
    std::string listen = "ws://127.0.0.1:8900";
    io::TlsFiles tls;
    std::vector<std::string> trusted_users;
};

int run_plane(const PlaneOptions& options) {
    const base::Result<base::Address> address =
        base::parse_address(base::with_listen_host(options.listen));
    if (!address || !address->is_websocket()) {
        complain("--listen: expected ws://HOST:PORT or wss://HOST:PORT, not " +
                 console::escaped(options.listen));
        return exit_usage;
    }
    std::shared_ptr<const io::TlsContext> tls;
    if (address->is_encrypted()) {
        auto loaded = io::TlsContext::load(options.tls);
        if (!loaded) {
            complain(loaded.error().detail);
            return exit_usage;
        }
        tls = std::move(*loaded);
    } else if (!base::is_loopback_host(address->host)) {
        complain(
            "--listen: without TLS, only this host may connect. Use wss://, or an address such as "
            "127.0.0.1");
        return exit_usage;
    }
    io::Loop loop;
    const QueuedOutput output(loop);
    const base::Result<void> ran = ingress::run_control_plane(
        loop,
        {options.file, options.listen, *address, tls, tls ? options.tls.certificate : "",
         options.trusted_users},
        {print, complain, fail});
    if (ran) {
        return exit_yes;
    }
    return ran.error().code == "invalid" ? exit_invalid : fail("control plane", ran.error());
}

}  // namespace

void add_control_plane(CLI::App& verb, Context& context) {
    verb.footer(
        "Each `jetway ingress --control-plane URL` gets the rules of FILE, and new ones when the "
        "file\n"
        "changes. With wss://, both sides present certificates of the same CA.\n\n"
        "Examples:\n"
        "  jetway control-plane routing.json\n"
        "  jetway control-plane routing.json --listen wss://0.0.0.0:8900 --ca ca.pem --cert "
        "plane.pem \\\n"
        "      --key plane.key");
    const auto options = std::make_shared<PlaneOptions>();
    verb.add_option("FILE", options->file, "the routing file")->required();
    verb.add_option("--listen", options->listen, "where each ingress connects")
        ->type_name("URL")
        ->capture_default_str();
    verb.add_option("--ca", options->tls.ca, "the CA whose certificates may connect")
        ->type_name("FILE");
    verb.add_option("--cert", options->tls.certificate, "the server certificate")
        ->type_name("FILE");
    verb.add_option("--key", options->tls.key, "its key")->type_name("FILE");
    verb.add_option("--trusted-user", options->trusted_users,
                    "for ws://: a further user who may connect, or * for all")
        ->type_name("USER")
        ->allow_extra_args(false);
    verb.callback([options, &context] { context.exit_code = run_plane(*options); });
}

}  // namespace jetway::cli
