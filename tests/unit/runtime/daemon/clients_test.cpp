#include "runtime/daemon/clients.h"

#include "../io/fixtures.h"
#include "runtime/daemon/heap_trimmer.h"

namespace jetway::daemon {

using namespace std::chrono_literals;

namespace {

struct Client {
    explicit Client(int& count) : alive(count) { ++alive; }
    ~Client() { --alive; }
    Client(const Client&) = delete;
    Client& operator=(const Client&) = delete;

    int& alive;
};

}  // namespace

TEST_SUITE("daemon.clients") {
    TEST_CASE("a client that doesn't read an answer is closed, and one that reads it is not") {
        for (const bool reads : {false, true}) {
            const io::TemporaryFolder folder;
            io::Loop loop;
            io::Pair pair(loop, io::Endpoint::unix_socket(folder.file("x.sock")));
            bool stalled = false;
            ClientStream stream(loop, std::move(pair.server), pair.at_server, 500ms,
                                [&stalled] { stalled = true; });
            stream.write(base::Bytes(std::size_t{8} << 20U));
            REQUIRE(stream.busy());
            if (reads) {
                pair.client->start_reading();
            }
            CHECK(io::wait_for(loop, [&] { return stalled || !stream.busy(); }));
            CHECK(stalled == !reads);
            CHECK(stream.is_open() == reads);
        }
    }

    TEST_CASE("a table limits and counts its clients, and destroys a removed one in a later turn") {
        io::Loop loop;
        int alive = 0;
        ClientTable<Client> table(loop, 2);
        auto first = std::make_unique<Client>(alive);
        Client* key = first.get();
        table.add(std::move(first));
        CHECK_FALSE(table.is_full());
        table.add(std::make_unique<Client>(alive));
        CHECK(table.is_full());
        table.count_refused();

        table.remove_stalled(key);
        table.remove(key);
        CHECK_FALSE(table.contains(key));
        CHECK(alive == 2);
        CHECK(io::wait_for(loop, [&alive] { return alive == 1; }));
        CHECK(table.counters().open == 1);
        CHECK(table.counters().refused == 1);
        CHECK(table.counters().stalled == 1);
        table.set_limit(1);
        CHECK(table.is_full());
    }

    TEST_CASE("when a table is full, the greediest owner's idlest client gives way to a new one") {
        const auto at = [](int second) { return base::Instant(std::chrono::seconds(second)); };
        const base::Instant busy = base::never;
        struct Row {
            const char* what;
            std::vector<Seat> seats;
            const char* owner;
            std::optional<std::size_t> leaves;
        };
        const std::vector<Row> rows = {
            {"the idlest one", {{"a", at(3)}, {"b", at(2)}, {"c", at(5)}}, "d", 1},
            {"of who has most", {{"a", at(1)}, {"b", at(3)}, {"b", at(2)}}, "c", 2},
            {"also if that is the new one's owner", {{"a", at(2)}, {"a", at(1)}}, "a", 1},
            {"who has less keeps it", {{"a", at(1)}, {"b", busy}, {"b", busy}}, "b", std::nullopt},
            {"idle before busy", {{"a", busy}, {"a", busy}, {"b", at(9)}}, "c", 2},
            {"a busy one of a greedy owner", {{"a", busy}, {"a", busy}}, "b", 0},
            {"nobody loses the only busy one", {{"a", busy}, {"b", busy}}, "c", std::nullopt},
            {"nor for another of the same owner", {{"a", busy}, {"a", busy}}, "a", std::nullopt},
        };
        for (const Row& row : rows) {
            CAPTURE(row.what);
            CHECK(choose_to_leave(row.seats, row.owner) == row.leaves);
        }
    }
}

#ifndef JETWAY_ADDRESS_SANITIZER  // it keeps what was freed, to find later uses
TEST_SUITE("daemon.heap_trimmer") {
    TEST_CASE("memory that was freed goes back to the system") {
        io::Loop loop;
        const std::size_t before = resident_bytes();
        const HeapTrimmer trimmer(loop, 10ms);
        std::vector<std::unique_ptr<base::Bytes>> blocks;
        for (int i = 0; i < 100'000; ++i) {
            blocks.push_back(std::make_unique<base::Bytes>(1'000, std::uint8_t{1}));
        }
        const auto last = std::move(blocks.back());  // the C library frees only what lies above it
        blocks.clear();
        CHECK(io::wait_for(loop, [&] { return resident_bytes() < before + (20U << 20U); }));
    }
}
#endif

}  // namespace jetway::daemon
