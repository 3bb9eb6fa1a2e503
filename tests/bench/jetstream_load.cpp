// A JetStream work queue in memory, through the C library of NATS, for tests/bench/libraries (see
// library_load.h). The server acknowledges each message to its sender, and the worker to the server.
#if __has_include(<nats/nats.h>)
#include <nats/nats.h>

#include "tests/bench/library_load.h"

namespace jetway::bench {
namespace {

constexpr int window = 4096;

[[noreturn]] void work(const LibraryLoad& load, jsCtx* stream) {
    const char* name = load.name.c_str();
    jsStreamConfig queue;
    jsStreamConfig_Init(&queue);
    queue.Name = name;
    queue.Storage = js_MemoryStorage;
    queue.Retention = js_WorkQueuePolicy;
    require(js_AddStream(nullptr, stream, &queue, nullptr, nullptr) == NATS_OK, "making a stream");
    jsSubOptions options;
    jsSubOptions_Init(&options);
    options.Config.MaxAckPending = std::int64_t{4} * window;
    natsSubscription* subscription = nullptr;
    require(js_PullSubscribe(&subscription, stream, name, "worker", nullptr, &options, nullptr) ==
                NATS_OK,
            "subscribing");
    while (true) {
        natsMsgList list{};
        natsSubscription_Fetch(&list, subscription, window / 4, 1000, nullptr);
        for (int i = 0; i < list.Count; ++i) {
            load.count(static_cast<std::size_t>(natsMsg_GetDataLength(list.Msgs[i])));
            natsMsg_Ack(list.Msgs[i], nullptr);
        }
        natsMsgList_Destroy(&list);
    }
}

[[noreturn]] void play(const LibraryLoad& load) {
    natsConnection* connection = nullptr;
    jsCtx* stream = nullptr;
    jsOptions options;
    jsOptions_Init(&options);
    options.PublishAsync.MaxPending = window;
    options.PublishAsync.StallWait = 60'000;
    require(natsConnection_ConnectTo(&connection, load.router.c_str()) == NATS_OK &&
                natsConnection_JetStream(&stream, connection, &options) == NATS_OK,
            "connecting");
    if (load.role == "count") {
        work(load, stream);
    }
    const std::string data(load.bytes, 'x');
    load.probe(1,
               [&] { js_Publish(nullptr, stream, load.name.c_str(), "x", 1, nullptr, nullptr); });
    load.flood(1, [&] {
        require(js_PublishAsync(stream, load.name.c_str(), data.data(),
                                static_cast<int>(data.size()), nullptr) == NATS_OK,
                "publishing");
    });
}

}  // namespace
}  // namespace jetway::bench

int main(int count, char** words) {
    jetway::bench::play({count, words});
}
#endif
