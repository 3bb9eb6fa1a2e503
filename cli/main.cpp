// jetway: the router, and the tools around it, in one binary.
#include "cli/command_line.h"
#include "config/inherited_lists.h"
#include "jetway_commit.h"

int main(int argc, char** argv) {
    jetway::config::InheritedLists::allows_samples = true;
    return jetway::cli::run_command_line(argc, argv, JETWAY_COMMIT);
}
