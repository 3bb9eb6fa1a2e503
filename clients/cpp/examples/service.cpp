// A service that adds numbers. Ask it with `jetway request adder '[1, 2, 39]' --json-data`.
#include <jetway/jetway.h>

#include <vector>

int main() {
    jetway::Client client;
    client.serve("adder", [](const jetway::Envelope& asked) {
        double sum = 0;
        for (const double number : asked.data.as<std::vector<double>>()) {
            sum += number;
        }
        return sum;
    });
    client.run();  // until SIGTERM or SIGINT
}
