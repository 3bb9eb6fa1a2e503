// Mesh: routers without sockets, connected by pipes of bytes, with a simulated clock. After every
// turn of a router, it checks that no envelope has disappeared.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "router/router.h"
#include "tests/unit/router/peer.h"

namespace jetway::router::testing {

class Mesh {
public:
    struct Node {
        std::string name;
        std::unique_ptr<Router> router;
        bool alive = true;
        std::vector<base::Report> reports;
    };

    // Adds a router with links to these neighbours. `change` may change its options first.
    Router& add(const std::string& name, const std::vector<std::string>& links = {},
                const std::function<void(Options&)>& change = {});
    Router& operator[](const std::string& name) { return *node(name).router; }
    std::vector<base::Report>& reports(const std::string& name) { return node(name).reports; }

    // connect() makes a connection without HELLO. service() also sends HELLO.
    Peer& connect(const std::string& name, Entry by = Entry::local_listener);
    Peer& connect(const std::string& name, Arrival arrival);
    Peer& service(const std::string& name, const std::vector<std::string>& names = {});

    void kill(const std::string& name);  // its connections close and dials to it fail
    // Everything between the two is lost, and neither side sees an error.
    void silence(const std::string& a, const std::string& b);
    void cut(const std::string& a, const std::string& b);  // breaks connections, refuses new ones
    void mend(const std::string& a, const std::string& b) { blocked_.erase(key(a, b)); }
    // Like cut(), but new dials fail because there is no way, and not because they are refused.
    void unreachable(const std::string& a, const std::string& b) {
        cut(a, b);
        blocked_[key(a, b)] = false;
    }
    // Breaks the connections. Each end still reads the first `read` bytes of what was on its way.
    void interrupt(const std::string& a, const std::string& b, std::size_t read = 0);
    // Breaks only the link's own connection, or only the second one, for byte streams.
    void interrupt_one(const std::string& a, const std::string& b, bool second);

    void run();                          // until nothing is on its way
    void wait(base::Duration duration);  // in steps, from deadline to deadline

    // Bytes from services that a router has stopped reading from.
    std::size_t unread(const std::string& name);

    std::set<std::string> dead;        // addresses of services where nobody listens
    std::size_t most_read = SIZE_MAX;  // bytes in one read
    // Called before each event.
    std::function<void()> before_step;
    // Chooses which of `n` possible events comes next. If it isn't set, the first one does.
    std::function<std::size_t(std::size_t)> choose;
    std::size_t dials = 0;
    bool are_dials_slow = false;
    base::Instant now{seconds(1000)};

    // The number of open connections between two routers.
    std::size_t pipes(const std::string& a, const std::string& b) const;
    // The machine that dialled their only open connection.
    std::string dialler(const std::string& a, const std::string& b) const;

private:
    friend class Peer;
    struct End {
        Node* node = nullptr;
        Peer* peer = nullptr;
        TerminalId id = 0;
    };
    struct Pipe {
        End ends[2];  // the first one has dialled
        Bytes to[2];  // on its way to that end
        bool silent = false;
        bool paused[2] = {false, false};  // that end doesn't read for now
        bool ending[2] = {false, false};  // that end sees the close once it has read everything
        bool open = true;
    };
    Node& node(const std::string& name);
    static std::pair<std::string, std::string> key(const std::string& a, const std::string& b) {
        return {std::min(a, b), std::max(a, b)};
    }
    bool joins(const Pipe& pipe, const std::string& a, const std::string& b) const;
    void turn(Node& of);
    void flush(Node& of, TerminalId id);
    void hang_up(std::size_t pipe, std::size_t by);
    void dial(Node& from, std::size_t link);
    void deliver(Pipe& pipe, std::size_t end);

    std::vector<std::unique_ptr<Node>> nodes_;
    std::vector<std::unique_ptr<Peer>> peers_;
    std::vector<std::unique_ptr<Pipe>> pipes_;
    std::vector<std::pair<Node*, std::size_t>> dialling_;
    std::map<std::pair<std::string, std::string>, bool> blocked_;  // true: dials are refused
};

// How often router `a` has refused an envelope for this reason.
std::uint64_t refused(Mesh& mesh, Refusal why);

// Makes three routers in a line: a dials b, and b dials c. Waits until they are connected.
void line(Mesh& mesh, const std::function<void(Options&)>& change_a = {},
          const std::function<void(Options&)>& change_others = {});

}  // namespace jetway::router::testing
