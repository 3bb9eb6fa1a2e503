// Control: keeps a HAProxy on this machine up to date with the rules (ingress/haproxy.h).
//
//     apply ──► write both files ──► does HAProxy have this configuration?
//                                      yes ──► swap the map
//                                      no ───► reload, and wait until the new process has it
//                                      nobody answers ──► start it
//
// HAProxy is a process of its own. It goes on when this program ends, and reads the files when it
// starts again. If it refuses a configuration, it goes on with the old one: then call apply() with the old
// rules, so that the files are right again.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "ingress/haproxy.h"
#include "runtime/ingress/haproxy_command.h"
#include "runtime/io/process.h"

namespace jetway::haproxy {

class Control {
public:
    // What had to be done. Error `no-haproxy` if none runs and it may not be started, and `haproxy` if
    // it refuses the rules or can't be started.
    enum class Change : std::uint8_t { keys, reloaded, started };
    using Done = std::function<void(const base::Result<Change>& done)>;

    // With `start`, it starts HAProxy if none runs.
    Control(io::Loop& loop, ingress::Site site, bool start);

    // Calls `on_done` once, perhaps before it returns. Don't call it again before that.
    // `servers` are the instances of services of the mesh.
    void apply(const ingress::Routing& routing, const ingress::Servers& servers,
               const std::string& loaded, Done on_done);

    // The certificates have changed: the next apply() lets HAProxy read them.
    void set_certificate_state(std::string state) { site_.certificate_state = std::move(state); }

private:
    using Then = std::function<void(const std::string& answer)>;

    void ask(const std::string& socket, const std::string& command, Then then);
    void look();
    void swap();
    void add_keys(std::size_t from, const std::string& version);
    void reload();
    void sync_servers(std::size_t from);
    void start();
    void wait_for_it();
    bool has_it(const std::string& answer) const;
    void finish(const base::Result<Change>& done);
    void fail(const std::string& why);

    io::Loop& loop_;
    ingress::Site site_;
    const bool start_;
    ingress::HaproxyConfig config_;

    std::vector<std::string> map_;
    std::vector<std::string> known_map_;  // the one that HAProxy has
    // The servers of each backend with services of the mesh.
    std::vector<std::pair<std::string, std::vector<ingress::Server>>> backends_;
    Done on_done_;
    Change change_ = Change::keys;
    base::Instant until_{};

    std::unique_ptr<Command> command_;
    std::unique_ptr<io::Process> process_;
    io::Timer again_;
};

}  // namespace jetway::haproxy
