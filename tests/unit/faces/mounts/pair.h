// Pair: a Client connected to a FakeServer.
#pragma once

#include <doctest/doctest.h>

#include <optional>
#include <string>

#include "faces/mounts/client.h"
#include "tests/unit/faces/mounts/fake_server.h"
#include "tests/unit/faces/mounts/start.h"

namespace jetway::tests {

struct Pair {
    explicit Pair(ninep::Dialect dialect, const mounts::ConnectionOptions& options = {})
        : server(dialect), client(options) {}

    // Moves bytes both ways until there are none.
    void run() {
        client.connection().end_turn(now);
        while (client.connection().has_output()) {
            const base::Bytes answer = server.feed(client.connection().take_output());
            client.connection().on_bytes(answer, now);
            client.connection().end_turn(now);
        }
    }
    void pass(base::Duration time) {
        now += time;
        client.connection().on_deadline(now);
        run();
    }
    template <typename Value, typename Call>
    base::Result<Value> call(Call make) {
        std::optional<base::Result<Value>> result;
        make(typename mounts::Client::Callback<Value>([&result](base::Result<Value> value) {
            CHECK_FALSE(result.has_value());
            result = std::move(value);
        }));
        run();
        REQUIRE(result.has_value());
        return std::move(*result);
    }
    base::Result<mounts::Client::Root> attach() {
        run();
        return call<mounts::Client::Root>(
            [&](const auto& then) { client.attach("glenda", 7, "", then); });
    }
    base::Result<mounts::Client::Found> walk(ninep::Fid from, const ninep::File::Names& names) {
        return call<mounts::Client::Found>(
            [&](const auto& then) { client.walk(from, names, then); });
    }
    void clunk(ninep::Fid fid) {
        CHECK(call<ninep::Done>([&](const auto& then) { client.clunk(fid, then); }));
    }
    std::string why() const { return client.connection().why().detail; }

    FakeServer server;
    mounts::Client client;
    base::Instant now = start;
};

inline void check_nothing_left(Pair& pair) {
    CHECK(pair.server.fids.empty());
    CHECK(pair.client.fids() == 0);
    CHECK(pair.client.connection().unanswered() == 0);
    CHECK(pair.server.malformed.empty());
}

}  // namespace jetway::tests
