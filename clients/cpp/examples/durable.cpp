// Stores messages on this machine's disk. `jetway outbox` shows them until their services have handled them.
#include <jetway/jetway.h>

#include <iostream>

int main() {
    try {
        jetway::Client client;
        client.send(jetway::durable, "store", 4.5);
        client.send_many(jetway::durable, "store", {4.6, 4.8});
        client.send(jetway::Durable{std::chrono::hours(1)}, "valve@truck-7", "close");
    } catch (const std::exception& error) {
        std::cerr << error.what() << '\n';
        return 1;
    }
}
