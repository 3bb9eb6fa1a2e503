// The C++ programs of tests/bench/faults: `send COUNT` or `serve SECONDS`.
#include <jetway/jetway.h>

#include <iostream>
#include <thread>

namespace {

int number_of(const jetway::Envelope& message) {
    return message.data.as<jetway::Value::Array>().at(0).as<int>();
}

void send(jetway::Client& client, int count) {
    for (int number = 0; number < count; ++number) {
        client.send("sink", jetway::Value::Array{number, std::string(2000, ' ')});
    }
    try {
        client.flush_handled(std::chrono::minutes(2));
    } catch (const jetway::JetwayError& error) {
        std::cerr << error.what() << '\n';
    }
    client.close();  // it calls on_error
    std::cout << "done\n";
}

}  // namespace

int main(int count, char** words) try {
    const std::vector<std::string> arguments(words, words + count);
    std::cout << std::unitbuf;
    jetway::Options options;
    options.timeout = std::chrono::minutes(1);
    options.on_error = [](const jetway::JetwayError& error) {
        for (const jetway::Envelope& message : error.envelopes()) {
            std::cout << "reported " + std::to_string(number_of(message)) + "\n";
        }
    };
    jetway::Client client("", options);
    if (arguments.at(1) == "send") {
        send(client, std::stoi(arguments.at(2)));
        return 0;
    }
    client.serve("sink", [seconds = std::stod(arguments.at(2))](const jetway::Envelope& message) {
        std::this_thread::sleep_for(std::chrono::duration<double>(seconds));
        std::cout << "handled " + std::to_string(number_of(message)) +
                         (message.duplicate ? " 1\n" : " 0\n");
    });
    client.run();
} catch (const std::exception& error) {
    std::cerr << error.what() << '\n';
    return 1;
}
