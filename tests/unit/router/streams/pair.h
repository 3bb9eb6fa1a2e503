// Shared by the tests of Streams: two programs, and a byte stream between them.
#pragma once

#include <doctest/doctest.h>

#include "envelope/hello.h"
#include "tests/unit/router/streams/mesh.h"

namespace jetway::streams::testing {

// A program that notes what it is told, in words.
struct Program : Handler {
    Router* router = nullptr;
    StreamId id = 0;
    bool reads = true;
    std::string told{};
    std::string received{};

    Streams& streams() const { return *router->streams; }
    void send(std::string_view text) { streams().send(id, base::as_bytes(text), nullptr); }

    void on_opened() override { told += "opened "; }
    void on_bytes(base::ByteView bytes, const std::shared_ptr<base::Bytes>*) override {
        received += base::as_text(bytes);
        if (reads) {
            streams().passed_on(id, bytes.size());
        }
    }
    void on_end() override { told += "end "; }
    void on_room() override { told += "room "; }
    void on_finished() override { told += "finished "; }
    void on_broken(const base::Error& why) override { told += "broken:" + why.code + " "; }
};

// A program at `a`, and one at `b` that accepts the first stream.
struct Pair {
    Mesh mesh{};
    Program a{};
    Program b{};
    bool accepts = true;
    std::size_t asked = 0;

    explicit Pair(const Options& options = {}) {
        start("a", options);
        start("b", options);
        a.router = &mesh.at("a");
        b.router = &mesh.at("b");
    }
    void start(const std::string& machine, const Options& options = {}) {
        mesh.start(
            machine,
            [this, machine](StreamId id, std::string_view, base::ByteView) {
                ++asked;
                b.id = id;
                if (accepts) {
                    CHECK(mesh.at(machine).streams->accept(id, b));
                }
            },
            options);
    }
    void open() {
        const auto id = a.streams().open("b", base::as_bytes("request"), a, mesh.now);
        REQUIRE(id);
        a.id = *id;
    }
    // Loses all messages for which this is true.
    void lose(std::function<bool(const Message&)> lost) {
        mesh.way = [lost = std::move(lost)](const Message& message) {
            return lost(message) ? std::vector<Duration>{} : std::vector<Duration>{1ms};
        };
    }
    std::size_t left() { return a.streams().size() + b.streams().size(); }
};

inline bool always(const Message&) {
    return true;
}
inline bool never_lost(const Message&) {
    return false;
}

}  // namespace jetway::streams::testing
