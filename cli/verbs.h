// The verbs of the command line that are not in faces/console/verbs.h.
//
// To add a verb that asks routers, add it there: the debug terminal then has it too. To add another
// verb, write a row here and the function add_<verb> in a file of its own. It adds the options, and
// a callback that runs the verb and sets the exit code in the Context.
#pragma once

#include <array>
#include <string_view>

#include "cli/cli11_fwd.h"
#include "cli/output.h"

// A row: function, name, group in the help, one line of help.
#define JETWAY_VERBS(ROW)                                                                  \
    ROW(init, "init", members, "Start an encrypted mesh on this machine")                  \
    ROW(invite, "invite", members, "Print a token with which a machine can join")          \
    ROW(join, "join", members, "Join this machine to a mesh")                              \
    ROW(agent, "agent", members, "Join a mesh, and run a router and a command")            \
    ROW(revoke, "revoke", members, "Lock a machine out of the mesh")                       \
    ROW(dismiss, "dismiss", members, "Ask agents to finish their work and leave")          \
    ROW(standby, "standby", members, "Let a second machine stand in for the issuer")       \
    ROW(tokens, "tokens", members, "List and cancel the tokens for joining")               \
    ROW(roles, "roles", members, "Show and change the roles of a member")                  \
    ROW(apply, "apply", deploy, "Give all machines one configuration")                     \
    ROW(run, "run", deploy, "Run the router of this machine")                              \
    ROW(ingress, "ingress", deploy, "Run the HTTP ingress")                                \
    ROW(control_plane, "control-plane", deploy, "Serve the routing file to every ingress") \
    ROW(up, "up", deploy, "Run all machines of a deployment on this host")                 \
    ROW(check, "check", deploy, "Check a deployment or routing file")                      \
    ROW(certs, "certs", deploy, "Issue TLS certificates for all machines of a deployment") \
    ROW(names, "names", deploy, "Configure this machine's DNS for service names")          \
    ROW(install, "install", deploy, "Install or upgrade this program, with systemd units") \
    ROW(uninstall, "uninstall", deploy, "Remove the program and its systemd units")        \
    ROW(completion, "completion", deploy, "Print the completions for a shell")             \
    ROW(plan, "plan", simulate, "Show reachability and single points of failure")          \
    ROW(prove, "prove", simulate, "Simulate every failure of links and machines")          \
    ROW(send, "send", use, "Send data to a service, without waiting for an answer")        \
    ROW(request, "request", use, "Send a request, and print the answer")                   \
    ROW(listen, "listen", use, "Attach a service, and print its messages")                 \
    ROW(map, "map", use, "Put files or lines through a pool of workers")                   \
    ROW(serve, "serve", use, "Attach a service, and answer its requests")                  \
    ROW(publish, "publish", use, "Publish messages on a topic")                            \
    ROW(subscribe, "subscribe", use, "Print the messages of topics")                       \
    ROW(watch, "watch", use, "Watch the instances of a service for changes")               \
    ROW(connect, "connect", use, "Connect stdin and stdout to a TCP service")              \
    ROW(forward, "forward", use, "Forward a local port to a TCP service")                  \
    ROW(ninep, "9p", use, "Read and write files of /svc, or of any 9P server")             \
    ROW(debug, "debug", troubleshoot, "Open the interactive debug terminal")               \
    ROW(top, "top", inspect, "Show rates, queues and round trips, live")                   \
    ROW(bench, "bench", simulate, "Measure throughput, round trips and CPU time")          \
    ROW(sim, "sim", simulate, "Simulate meshes with random faults")

namespace jetway::cli {

// The headings of `jetway --help` and of the manual page. `all` has them in their order.
namespace help_group {
inline constexpr std::string_view deploy = "Deploy";
inline constexpr std::string_view members = "Membership";
inline constexpr std::string_view use = "Call and serve";
inline constexpr std::string_view manage = "Manage services and traffic";
inline constexpr std::string_view inspect = "Inspect";
inline constexpr std::string_view troubleshoot = "Troubleshoot";
inline constexpr std::string_view simulate = "Simulate and benchmark";
inline constexpr std::array all = {deploy, members, use, manage, inspect, troubleshoot, simulate};
}  // namespace help_group

#define JETWAY_DECLARE(function, name, group, summary) \
    void add_##function(CLI::App& verb, Context& context);
JETWAY_VERBS(JETWAY_DECLARE)
#undef JETWAY_DECLARE

// Adds the verbs of faces/console/verbs.h that belong to `group`.
void add_router_verbs(CLI::App& app, Context& context, std::string_view group);

}  // namespace jetway::cli
