// jetway: the router, and the tools around it, in one binary.
#include "cli/command_line.h"
#include "jetway_commit.h"
#include "runtime/daemon/certificates/mesh_secret.h"

int main(int argc, char** argv) {
    jetway::daemon::take_secret_variable();
    return jetway::cli::run_command_line(argc, argv, JETWAY_COMMIT);
}
