// A program with a loop of its own, which answers requests and asks others between them. The same works with epoll,
// libuv, GLib or Qt: watch fd(), and call process() when it is readable.
#include <jetway/jetway.h>
#include <poll.h>
#include <unistd.h>

#include <iostream>
#include <string>

int main() {
    jetway::Client client;
    client.serve("greeter", [](const jetway::Envelope& asked) {
        return "hello, " + asked.data.as<std::string>();
    });
    std::cout << "Type a name to greet it.\n";

    pollfd watched[] = {{client.fd(), POLLIN, 0}, {STDIN_FILENO, POLLIN, 0}};
    while (::poll(watched, 2, -1) >= 0) {
        if (watched[0].revents != 0) {
            client.process();
        }
        if (watched[1].revents != 0) {
            char line[256];
            const ssize_t size = ::read(STDIN_FILENO, line, sizeof line);
            if (size <= 0) {
                break;
            }
            const std::string name(line, line + size - 1);  // without the end of the line
            client.request("greeter", name, [](const jetway::Envelope& answer) {
                std::cout << (answer.error ? answer.error->what() : answer.data.as<std::string>())
                          << std::endl;
            });
        }
    }
}
