// `jetway ingress`: the way in for HTTP requests from outside. It keeps a HAProxy up to date with a
// routing file.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <filesystem>
#include <memory>
#include <string>

#include "base/listen_address.h"
#include "cli/find_router.h"
#include "cli/ingress/ingress_options.h"
#include "cli/ingress/ingress_questions.h"
#include "cli/machine/machine_watch.h"
#include "cli/output.h"
#include "cli/queued_output.h"
#include "cli/verbs.h"
#include "faces/console/text.h"
#include "faces/ingress/quoting.h"
#include "runtime/haproxy/stop.h"
#include "runtime/io/files/file.h"
#include "runtime/io/processes/process.h"

namespace jetway::cli {

namespace {

// `run` has the site and the control plane.
int serve_ingress(const IngressOptions& options, ingress::RunOptions run) {
    run.file = options.file;
    run.kept_rules = options.kept_rules;
    run.machine = options.machine;
    run.site.tracing = options.tracing;
    run.starts_haproxy = !options.no_start;
    run.needs_router = !options.machine.empty();
    run.find_router = [&options] {
        int ignored = exit_yes;
        return find_router(options.router, ignored);
    };
    run.has_router = [&options] {
        return choose_router(options.router.socket, read_environment()).has_value();
    };
    MachineWatch settings({.file = options.deployment_file,
                           .machine = options.machine,
                           .map_loopback = options.map_loopback});
    if (!options.deployment_file.empty()) {
        run.poll_tracing = [&settings] {
            const std::optional<config::MachineConfig> machine = settings.poll();
            return machine ? std::optional(machine->router.tracing) : std::nullopt;
        };
    }
    client::Runtime runtime;
    const QueuedOutput output(runtime.loop());
    const ingress::Ending ending = ingress::run(runtime, run, {print, complain, fail});
    if (ending == ingress::Ending::serving && options.parent == 0) {
        complain("HAProxy goes on with these rules. To stop it: jetway ingress --stop");
    }
    if (ending == ingress::Ending::invalid_rules) {
        return exit_invalid;
    }
    return ending == ingress::Ending::refused ? exit_negative : exit_yes;
}

int run_ingress(const IngressOptions& options) {
    ingress::Site site{.folder = std::filesystem::absolute(options.folder), .listen = {}};
    if (!options.certificate.empty()) {
        site.certificate = std::filesystem::absolute(options.certificate);
    }
    for (const std::string& text : options.listen) {
        using Scheme = envelope::InstanceAddress::Scheme;
        const auto address = envelope::parse_instance_address(base::with_listen_host(text));
        if (!address || (address->scheme != Scheme::http && address->scheme != Scheme::https)) {
            complain("--listen: expected an address such as http://0.0.0.0:8080, not " +
                     console::escaped(text));
            return exit_usage;
        }
        if (address->scheme == Scheme::https && options.certificate.empty()) {
            complain("--listen " + text +
                     " needs --certificate, a file with a certificate and its key");
            return exit_usage;
        }
        site.listen.push_back(*address);
    }
    if (const base::Result<void> usable = ingress::check_socket_folder(site.folder); !usable) {
        complain("--folder: " + usable.error().detail);
        return exit_usage;
    }
    if (const base::Result<void> made = io::make_own_folder(site.folder); !made) {
        return fail("the folder for HAProxy", made.error());
    }
    // Whoever reaches its sockets reaches the mesh with our rights.
    std::filesystem::permissions(site.folder, std::filesystem::perms::owner_all);
    ingress::RunOptions run;
    run.site = std::move(site);
    if (!options.plane.empty()) {
        const base::Result<base::Address> plane = base::parse_address(options.plane);
        if (!plane || !plane->is_websocket()) {
            complain("--control-plane: expected ws://HOST:PORT or wss://HOST:PORT, not " +
                     console::escaped(options.plane));
            return exit_usage;
        }
        if (plane->is_encrypted()) {
            auto tls = io::TlsContext::load({.ca = options.router.ca,
                                             .certificate = options.router.cert,
                                             .key = options.router.key});
            if (!tls) {
                complain(tls.error().detail);
                return exit_usage;
            }
            run.plane_security = {.tls = std::move(*tls), .machine = options.router.tls_name};
        }
        run.plane = *plane;
    }
    return serve_ingress(options, std::move(run));
}

// Ends the HAProxy that `jetway ingress` has started.
int stop_haproxy(const IngressOptions& options) {
    const base::Result<void> stopped = haproxy::stop({options.folder});
    if (stopped) {
        return exit_yes;
    }
    complain(stopped.error().detail);
    return stopped.error().code == "EPERM" ? exit_not_permitted : exit_negative;
}

}  // namespace

void add_ingress(CLI::App& verb, Context& context) {
    verb.footer(
        "Puts several web applications behind one address. FILE says which one gets a request:\n"
        "by its host and path, or by a routing key. Changes are used\n"
        "within a second. HAProxy proxies the requests. It is a separate process, and continues\n"
        "when this command ends.\n\n"
        "Examples:\n"
        "  jetway ingress config/routing.json\n"
        "  jetway ingress config/routing.json --listen http://0.0.0.0:80\n"
        "  jetway ingress config/routing.json --listen https://0.0.0.0:443 --certificate site.pem\n"
        "  jetway ingress deployment.yml --machine machine-a\n"
        "  jetway ingress status      # the version of the routing file at each machine\n"
        "  jetway ingress --stop");
    const auto options = std::make_shared<IngressOptions>();
    CLI::Option* file = verb.add_option("FILE", options->file, "the routing file, JSON or YAML");
    verb.add_option("--listen", options->listen, "the listen address, http:// or https://HOST:PORT")
        ->type_name("URL")
        ->capture_default_str();
    verb.add_option("--folder", options->folder, "for HAProxy's files and sockets")
        ->type_name("DIR")
        ->capture_default_str();
    verb.add_option(
            "--certificate", options->certificate,
            "the server certificate for https://: a PEM file with its key, or a folder of them")
        ->type_name("PATH");
    CLI::Option* plane = verb.add_option("--control-plane", options->plane,
                                         "take the rules from there, not from FILE")
                             ->type_name("URL");
    verb.add_flag("--no-start", options->no_start, "don't start HAProxy: something else does");
    CLI::Option* stop = verb.add_flag("--stop", options->stop, "stop HAProxy");
    add_router_options(verb, options->router);
    verb.add_option("--machine", options->machine,
                    "take the rules and all addresses from this machine's `ingress` in the "
                    "deployment file, which is then FILE")
        ->type_name("NAME")
        ->needs(file);
    verb.add_flag("--own-machine", options->is_own_machine,
                  "the same for the machine that `jetway run FILE` takes")
        ->needs(file)
        ->excludes("--machine");
    // Hidden, for `jetway up`.
    verb.add_option("--map-loopback", options->map_loopback)->group("");
    verb.add_option("--parent", options->parent)->group("");
    verb.callback([options, file, plane, stop, &context] {
        if (file->count() + plane->count() + stop->count() != 1) {
            complain("ingress: expected one of FILE, --control-plane and --stop");
            context.exit_code = exit_usage;
            return;
        }
        if (options->file == "status") {
            context.exit_code = show_ingress_status(options->router);
            return;
        }
        if ((!options->machine.empty() || options->is_own_machine) &&
            !read_ingress(*options, context.exit_code)) {
            return;
        }
        if (options->parent != 0 && !io::end_with_parent(options->parent)) {
            return;
        }
        context.exit_code = options->stop ? stop_haproxy(*options) : run_ingress(*options);
        if (options->parent != 0) {
            stop_haproxy(*options);
        }
    });
}

}  // namespace jetway::cli
