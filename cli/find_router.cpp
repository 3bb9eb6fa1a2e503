#include "cli/find_router.h"

#include <jetway/detail/endpoint.h>
#include <unistd.h>

#include "base/plain_text.h"
#include "base/words.h"
#include "cli/input.h"
#include "cli/membership/machine_setup.h"
#include "cli/output.h"
#include "runtime/client/endpoint.h"
#include "runtime/io/files/file.h"
#include "runtime/io/processes/process.h"

namespace jetway::cli {

namespace {

constexpr std::size_t longest_token = 1024;

// `where` begins with the address.
std::string no_router_at(const std::string& where) {
    const bool is_packaged_here =
        ::access("/run/systemd/system", F_OK) == 0 && ::access(packaged_deployment, F_OK) == 0;
    const std::string system = detail::system_folder;
    for (const std::string& folder : {system, default_directory()}) {
        if (where.starts_with(folder + "/") && is_packaged_here) {
            return "no router at " + system + where.substr(folder.size()) +
                   ": start it with `sudo systemctl start jetway`. If that fails, "
                   "`sudo journalctl -u jetway` says why";
        }
    }
    return "no router at " + where + ": start one with `jetway run`, or name another with --socket";
}

Environment look_into(const std::string& directory) {
    Environment found;
    found.socket_variable = environment("JETWAY_SOCKET");
    found.directory = directory;
    found.host = io::host_name();
    if (const base::Result<void> safe = io::check_folder(found.directory); !safe) {
        found.fault = safe.error();
        return found;
    }
    found.sockets = detail::list_sockets(directory);
    return found;
}

}  // namespace

std::string default_directory() {
    return detail::socket_folder();
}

Environment read_environment() {
    const Environment own = look_into(default_directory());
    const Environment system = look_into(detail::system_folder);
    return own.sockets.empty() && !system.sockets.empty() ? system : own;
}

base::Result<transport::Target> choose_router(const std::string& socket_option,
                                              const Environment& environment) {
    if (!socket_option.empty()) {
        return client::parse_endpoint(socket_option);
    }
    if (!environment.socket_variable.empty()) {
        return client::parse_endpoint(environment.socket_variable);
    }
    const std::string ours = environment.directory + "/" + environment.host + ".sock";
    if (environment.fault) {
        // If the folder is missing, don't try to connect: somebody could make it meanwhile.
        return environment.fault->code == "ENOENT"
                   ? base::Error{"no-router", no_router_at(ours)}
                   : base::Error{"no-router", environment.fault->detail};
    }
    if (const std::string chosen = detail::choose_socket(environment.sockets, ours);
        !chosen.empty()) {
        return transport::Target(io::Endpoint::unix_socket(chosen));
    }
    return base::Error{"no-router",
                       "there are several routers here. Choose one with --socket or "
                       "JETWAY_SOCKET: " +
                           base::joined(environment.sockets)};
}

std::optional<RouterAccess> find_router(const RouterOptions& options, int& exit_code) {
    base::Result<transport::Target> router = choose_router(options.socket, read_environment());
    if (!router) {
        complain(router.error().detail);
        exit_code = exit_code_of(router.error().code);
        return std::nullopt;
    }
    RouterAccess access{.router = std::move(*router), .options = {}};
    access.options.timeout = options.timeout;
    access.options.token = environment("JETWAY_TOKEN");
    if (!options.token_file.empty()) {
        base::Result<std::string> token = io::read_file(options.token_file, longest_token);
        if (!token) {
            const std::string& name = options.token_file;
            const bool may_be_secret =
                io::is_missing(name) && !name.starts_with('/') && !name.starts_with('.');
            complain(may_be_secret
                         ? "--token-file names no file. The token itself goes into JETWAY_TOKEN"
                         : token.error().detail);
            exit_code = exit_usage;
            return std::nullopt;
        }
        const std::string lines = base::trimmed_text(*token);
        access.options.token = lines.substr(0, lines.find('\n'));
    }
    if (access.router.is_encrypted()) {
        auto tls = io::TlsContext::load(
            {.ca = options.ca, .certificate = options.cert, .key = options.key});
        if (!tls) {
            complain(tls.error().detail);
            exit_code = exit_usage;
            return std::nullopt;
        }
        access.options.tls = std::move(*tls);
        access.options.tls_name = options.tls_name;
    }
    return access;
}

void say_waiting(const std::string& where) {
    complain("waiting for a router at " + where +
             ": start one with `jetway run`, or name another with --socket");
}

void wait_for_socket(client::Runtime& runtime, const RouterOptions& options,
                     const bool& is_stopping, base::Instant deadline) {
    for (bool first = true; !is_stopping && runtime.now() < deadline; first = false) {
        const Environment here = read_environment();
        if (!options.socket.empty() || !here.socket_variable.empty() || !here.sockets.empty() ||
            (here.fault && here.fault->code != "ENOENT")) {
            return;
        }
        if (first) {
            say_waiting(here.directory);
        }
        runtime.wait_until([&] { return is_stopping; },
                           runtime.now() + std::chrono::milliseconds(200));
    }
}

bool is_lasting(const base::Error& failure) {
    return failure.code == "bad-frame" || exit_code_of(failure.code) == exit_not_permitted;
}

int fail_to_connect(const transport::Target& router, const RouterOptions& options,
                    const base::Error& error) {
    const ExitCode code = exit_code_of(error.code);
    if (code == exit_not_permitted) {
        const bool unknown_ca = error.code == "certificate" && options.ca.empty();
        complain("the router at " + router.text() + " refused: " + error.code + ": " +
                 error.detail + (unknown_ca ? "; name the CA to trust with --ca FILE" : ""));
        return code;
    }
    if (router.endpoint.kind == io::Endpoint::Kind::unix_socket &&
        (error.code == "timeout" || error.cause.code == base::cause::no_hello)) {
        complain("no router at " + router.text() +
                 " answers, although the socket is open: its router is paused, overloaded, or "
                 "can't start. With the package, `systemctl status jetway` shows its state");
        return exit_no_router;
    }
    if (detail::is_replaced_mount(router.text())) {
        complain("no router at " + router.text() + ": " + detail::replaced_mount);
        return exit_no_router;
    }
    if (error.code == "EMFILE" || error.code == "ENFILE") {
        complain("can't connect to " + router.text() +
                 ": too many files are open: see `ulimit -n`");
        return exit_negative;
    }
    const bool plain = error.code == "ENOENT" || error.code == "ECONNREFUSED";
    const std::string& detail = error.detail.empty() ? error.code : error.detail;
    complain(no_router_at(router.text() + (plain ? "" : " (" + detail + ")")));
    return exit_no_router;
}

std::unique_ptr<client::Client> reach_router(client::Runtime& runtime, const RouterOptions& options,
                                             int& exit_code) {
    const std::optional<RouterAccess> access = find_router(options, exit_code);
    if (!access) {
        return nullptr;
    }
    auto client = client::Client::connect(runtime, access->router, access->options);
    if (!client) {
        exit_code = fail_to_connect(access->router, options, client.error());
        return nullptr;
    }
    return std::move(*client);
}

}  // namespace jetway::cli
