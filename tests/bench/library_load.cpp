// A program that uses the C++ library, for tests/bench/libraries (see library_load.h).
// For tests/bench/costs, it sends to itself: jetway-library-load send_many|request|publish ROUTER MESSAGES
#include "tests/bench/library_load.h"

#include <jetway/client.h>
#include <jetway/subscription.h>

#include <functional>
#include <string>
#include <vector>

namespace jetway::bench {
namespace {

using Callback = std::function<void(const Envelope&)>;

Options patient() {
    Options options;
    options.timeout = std::chrono::minutes(1);
    return options;
}

std::size_t size_of(const Value& data) {
    return data.get_if<Bytes>()->size();
}

void send(const LibraryLoad& load, Client& client, const Value& data) {
    constexpr std::size_t batch_bytes = 65'536;
    const std::string to = load.name + (load.width > 1 ? "@**" : "");
    load.probe(load.width, [&] { client.send(to, Bytes(1)); });
    if (load.role == "send") {
        load.flood(1, [&] { client.send(to, data); });
    }
    if (load.role == "send_headers") {
        std::uint64_t number = 0;
        load.flood(1, [&] {
            client.send(to, data, {}, {}, {{"number", std::to_string(++number)}});
        });
    }
    const std::vector<Value> items(std::max<std::size_t>(1, batch_bytes / load.bytes), data);
    try {
        client.flush_handled();
    } catch (const JetwayError& error) {
        require(!error.may_have_run, error.what());  // a probe came before the service
    }
    while (load.role == "send_and_confirm") {
        for (std::size_t sent = 0; sent < std::min<std::size_t>(16'384, 8'000'000 / load.bytes);
             sent += items.size()) {
            client.send_many(to, items);
        }
        client.flush_handled();
    }
    load.flood(items.size(), [&] { client.send_many(to, items); });
}

void request(const LibraryLoad& load, Client& client, const Value& data) {
    load.probe(1, [&] {
        try {
            load.count(size_of(client.request(load.name, Bytes(1)).data));
        } catch (const JetwayError& error) {
            require(!error.may_have_run, error.what());
        }
    });
    while (load.width == 1) {
        load.count(size_of(client.request(load.name, data).data));
    }
    const Callback again = [&](const Envelope& answer) {
        require(!answer.error, "a request");
        load.count(size_of(answer.data));
        client.request(load.name, data, again);
    };
    for (std::size_t i = 0; i < load.width; ++i) {
        client.request(load.name, data, again);
    }
    client.run();
}

void play(const LibraryLoad& load) {
    Options options = patient();
    options.batch_writes = load.name.starts_with("batched");
    Client client(load.router, options);
    const Value data = Bytes(load.bytes);
    if (load.role == "count") {
        client.serve(load.name,
                     [&](const Envelope& message) { load.count(size_of(message.data)); });
        client.run();
    } else if (load.role == "echo") {
        client.serve(load.name, [](const Envelope& asked) { return asked.data; });
        client.run();
    } else if (load.role == "subscribe") {
        for (const TopicMessage& message : client.subscribe(load.name)) {
            load.count(size_of(message.data));
            load.count_missed(message.missed.value_or(0));
        }
    } else if (load.role == "publish") {
        load.probe(load.width, [&] { client.publish(load.name, Bytes(1)); });
        while (true) {
            client.publish(load.name, data);
        }
    } else if (load.role == "request") {
        request(load, client, data);
    } else {
        send(load, client, data);
    }
}

// Each step waits for the one before, so that the count of instructions hardly depends on time.
void send_to_itself(const std::string& call, const std::string& router, std::size_t total) {
    Client client(router, patient());
    const std::vector<Value> items(call == "request" ? 1 : 512, Bytes(64));
    std::function<void()> step;
    std::size_t count = 0;
    const auto arrived = [&](const auto& message) {
        require(message.data == items.front(), "a message");
        if (++count == total) {
            client.close();
        } else if (count % items.size() == 0) {
            step();
        }
    };
    client.serve("sink", [&](const Envelope& message) { arrived(message); });
    client.serve("mirror", [](const Envelope& asked) { return asked.data; });
    const Subscription subscription = client.subscribe("topic", {}, arrived);
    step = [&] {
        if (call == "request") {
            client.request("mirror", items.front(), Callback(arrived));
        } else if (call == "send_many") {
            client.send_many("sink", items);
        } else {
            for (const Value& item : items) {
                client.publish("topic", item);
            }
        }
    };
    step();
    client.run();
}

}  // namespace
}  // namespace jetway::bench

int main(int count, char** words) {
    if (count == 4) {
        jetway::bench::send_to_itself(words[1], words[2], std::stoul(words[3]));
    } else {
        jetway::bench::play({count, words});
    }
}
