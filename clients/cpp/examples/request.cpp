// Asks the service in service.cpp.
#include <jetway/jetway.h>

#include <iostream>

int main() {
    jetway::Client client;
    try {
        const jetway::Envelope answer = client.request("adder", jetway::Value::Array{1, 2, 39});
        std::cout << answer.data.as<int>() << '\n';
    } catch (const jetway::JetwayError& error) {
        std::cerr << error.what() << '\n';
        return 1;
    }
}
