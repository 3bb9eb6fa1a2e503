// Control: keeps a HAProxy on this machine up to date with a configuration (faces/ingress/config_writer.h).
//
//     apply ──► write the files ───► does HAProxy have this configuration?
//                                      yes ──► swap the map, and change the servers
//                                      no ───► reload, and wait until the new process has it
//                                      nobody answers ──► start it
//
// HAProxy is a process of its own, and reads the files when it starts again. If it refuses a
// configuration, it goes on with the old one: then call apply() with the old rules, so that the
// files are right again.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "faces/ingress/config_writer.h"
#include "runtime/haproxy/command.h"
#include "runtime/io/processes/process.h"

namespace jetway::haproxy {

bool is_installed();
constexpr std::string_view not_installed =
    "HAProxy is not installed: on Debian, install the package haproxy";
constexpr std::string_view unsteered_retries =
    "this HAProxy has failed the self-test for retries, so a retry avoids only the previous "
    "instance";

class Control {
public:
    // What had to be done. Error `no-haproxy` if none runs and it may not be started, and `haproxy` if
    // it refuses the rules or can't be started. An errno name says nothing against the rules.
    enum class Change : std::uint8_t { keys, reloaded, started };
    using Done = std::function<void(const base::Result<Change>& done)>;
    // What to do if none runs.
    enum class Start : std::uint8_t {
        never,
        detached,  // it goes on when this program ends
        as_child,  // it ends with this object
    };

    // `on_exit` is called when a child has ended, except during apply().
    Control(io::Loop& loop, ingress::Folder folder, Start start,
            std::function<void()> on_exit = {});

    // Calls `on_done` once, perhaps before it returns. Don't call it again before that.
    void apply(ingress::HaproxyConfig config, Done on_done);

    // True if HAProxy has requests in flight. Each call asks HAProxy, and returns its previous
    // answer, so call it repeatedly. Before the first answer, it is true.
    bool has_requests();
    // See faces/ingress/server_choice.h.
    bool has_failed_self_test() const { return has_failed_self_test_; }

private:
    struct Upload {
        std::string name;  // of the map
        const std::vector<std::string>* lines;
        std::vector<std::string>* known;
    };
    using Then = std::function<void(const std::string& answer)>;

    void ask(const std::string& socket, const std::string& command, Then then);
    void look();
    void test_ring(std::size_t layout);
    void swap();
    void add_keys(const Upload& upload, std::size_t from, const std::string& version);
    void reload();
    void sync_servers(bool is_check);
    void send_commands(std::deque<std::string> commands, bool needs_check);
    void start();
    void spawn();
    void on_child_exit();
    void wait_for_it();
    bool has_it(const std::string& answer) const;
    void finish(const base::Result<Change>& done);
    void fail(const std::string& why);

    io::Loop& loop_;
    const ingress::Folder folder_;
    const Start start_;
    const std::function<void()> on_exit_;
    ingress::HaproxyConfig config_;

    std::vector<std::string> known_map_;  // the one that HAProxy has
    std::vector<std::string> known_server_map_;
    std::string_view ring_ = ingress::ring_layouts.front();
    bool is_ring_tested_ = false;
    bool has_failed_self_test_ = false;
    Done on_done_;
    Change change_ = Change::keys;
    base::Instant until_{};
    std::string last_words_;  // HAProxy's alerts, or its answer to the last commands

    bool is_lock_busy_ = false;  // another HAProxy had it when this one was to start
    bool is_counting_ = false;
    bool has_requests_ = true;

    std::unique_ptr<Command> command_;
    std::unique_ptr<Command> count_;
    std::unique_ptr<io::Process> process_;
    io::Timer again_;
};

}  // namespace jetway::haproxy
