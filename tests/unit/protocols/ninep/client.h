// Client: a 9P client of a FakeTree. Its destructor checks that the session has destroyed all
// Files.
#pragma once

#include "tests/unit/protocols/ninep/fake_tree.h"
#include "tests/unit/protocols/ninep/speaker.h"

namespace jetway::tests {

class Client : public Speaker {
public:
    // Attaches fid 0 to the root.
    explicit Client(Dialect speaks, const ninep::SessionLimits& limits = {})
        : Client(speaks, limits, {}) {
        ask(version());
        CHECK(ask(attach(0, 0)) == line(105, 0, root()));
    }
    // Has sent nothing yet.
    static Client silent(Dialect speaks, const ninep::SessionLimits& limits = {}) {
        return Client(speaks, limits, {});
    }
    ~Client() { leave(); }
    Client(const Client&) = delete;
    Client& operator=(const Client&) = delete;

    void leave() {
        session.reset();
        CHECK(tree.live == 0);
    }

    // True if requests still work.
    bool works() {
        return ask(walk(901, 0, 0xffff'fff0, {"text"})) == line(111, 901, u16(1), qid(0, 2)) &&
               ask(clunk(901, 0xffff'fff0)) == clunked(901);
    }

    static std::string root() { return qid(0x80, 1); }

    FakeTree tree;
    std::vector<ninep::User> attached;

private:
    struct Quiet {};
    Client(Dialect speaks, const ninep::SessionLimits& limits, Quiet /*unused*/) : Speaker(speaks) {
        session = std::make_unique<ninep::Session>(
            limits,
            [this](const ninep::User& who) -> base::Result<std::unique_ptr<ninep::File>> {
                attached.push_back(who);
                if (who.uname == "stranger") {
                    return error("EACCES");
                }
                return std::unique_ptr<ninep::File>(std::make_unique<FakeFile>(tree, ""));
            },
            counters);
    }
};

}  // namespace jetway::tests
