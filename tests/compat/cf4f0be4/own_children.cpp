// Runs a router while a child of its own has ended, and then prints that child's exit status.
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>

#include "runtime/daemon/run.h"

int main(int /*argc*/, char** argv) {
    const pid_t child = ::fork();
    if (child == 0) {
        ::_exit(7);
    }
    siginfo_t ended{};
    ::waitid(P_ALL, 0, &ended, WEXITED | WNOWAIT);

    jetway::daemon::RunOptions options;
    options.file = argv[1];
    options.machine = argv[2];
    options.socket = argv[3];
    options.log_level = "error";
    options.companion = [](auto& /*loop*/, auto& /*server*/) {
        std::raise(SIGTERM);
        return nullptr;
    };
    const int code = jetway::daemon::run(options);
    int status = 0;
    std::printf("%d\n", ::waitpid(child, &status, 0) == child ? WEXITSTATUS(status) : -1);
    return code;
}
