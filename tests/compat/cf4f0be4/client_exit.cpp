// A service whose own signal handler calls exit(), in a program that has Qt's macro `emit`.
#define emit

#include <jetway/client.h>

#include <csignal>
#include <cstdlib>

int main() {
    ::alarm(20);
    std::signal(SIGTERM, [](int) { std::exit(0); });
    jetway::Client client;
    client.serve("camera", [](const jetway::Envelope&) {
        // The signal arrives within a call such as is_stopping(), which holds this guard.
        const jetway::detail::ForkGuard guard;
        std::raise(SIGTERM);
    });
    client.send("camera");
    client.run();
    return 1;
}
