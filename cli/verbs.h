// The verbs of the command line that are not in faces/console/verbs.h.
//
// To add a verb that asks routers, add it there: the debug terminal then has it too. To add another
// verb, write a row here and the function add_<verb> in a file of its own. It adds the options, and
// a callback that runs the verb and sets the exit code in the Context.
#pragma once

#include "cli/cli11_fwd.h"
#include "cli/output.h"

// A row: function, name, group in the help, one line of help.
#define JETWAY_VERBS(ROW)                                                                        \
    ROW(run, "run", "Run routers", "Run the router of this machine")                             \
    ROW(ingress, "ingress", "Run routers", "Take HTTP requests from outside")                    \
    ROW(control_plane, "control-plane", "Run routers", "Give every ingress its rules")           \
    ROW(up, "up", "Run routers", "Run all machines of a deployment on this host, for trying")    \
    ROW(check, "check", "Run routers", "Check a deployment or routing file")                     \
    ROW(certs, "certs", "Run routers", "Make certificates for all machines of a deployment")     \
    ROW(names, "names", "Run routers", "Let this machine's programs find services by name")      \
    ROW(plan, "plan", "Run routers", "Show who reaches whom, and what happens if one fails")     \
    ROW(prove, "prove", "Run routers", "Simulate every failure of links and machines")           \
    ROW(send, "send", "Use services", "Send data to a service, without waiting for an answer")   \
    ROW(request, "request", "Use services", "Ask a service, and print its answer")               \
    ROW(listen, "listen", "Use services", "Be a service, and print what arrives")                \
    ROW(serve, "serve", "Use services", "Be a service, and answer what arrives")                 \
    ROW(watch, "watch", "Use services", "Tell a program when the instances of a service change") \
    ROW(connect, "connect", "Use services", "Connect to a service that speaks its own protocol") \
    ROW(forward, "forward", "Use services", "Open a local port that leads to such a service")    \
    ROW(ninep, "9p", "Use services", "Read and write files of /svc, or of any 9P server")        \
    ROW(debug, "debug", "Look into routers", "Type many commands, with history and completion")  \
    ROW(top, "top", "Look into routers", "Show rates, queues and round trips, live")             \
    ROW(bench, "bench", "Test Jetway", "Measure throughput, round trips and CPU time")           \
    ROW(sim, "sim", "Test Jetway", "Simulate meshes with random faults, and check every step")

namespace jetway::cli {

#define JETWAY_DECLARE(function, name, group, summary) \
    void add_##function(CLI::App& verb, Context& context);
JETWAY_VERBS(JETWAY_DECLARE)
#undef JETWAY_DECLARE

// Adds the verbs of faces/console/verbs.h.
void add_router_verbs(CLI::App& app, Context& context);

}  // namespace jetway::cli
