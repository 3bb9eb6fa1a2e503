#include "runtime/ingress/haproxy_control.h"

#include <array>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <numeric>
#include <sstream>
#include <utility>

#include "runtime/io/file.h"

namespace jetway::haproxy {

namespace {

constexpr base::Duration longest_change = std::chrono::seconds(15);
constexpr base::Duration between_looks = std::chrono::milliseconds(50);
constexpr std::size_t longest_file = std::size_t{64} << 20U;
constexpr std::size_t longest_command = 14'000;  // HAProxy takes 16 KiB, and says nothing beyond
constexpr unsigned private_file = 0600;

bool is_installed(const std::string& program, const std::string& places) {
    std::istringstream folders(places);
    std::error_code ignored;
    for (std::string folder; std::getline(folders, folder, ':');) {
        if (std::filesystem::exists(std::filesystem::path(folder) / program, ignored)) {
            return true;
        }
    }
    return false;
}

bool is_done(const std::string& answer) {
    return answer.find_first_not_of('\n') == std::string::npos;
}

}  // namespace

Control::Control(io::Loop& loop, ingress::Site site, bool start)
    : loop_(loop), site_(std::move(site)), start_(start), again_(loop, [this] { wait_for_it(); }) {}

void Control::apply(const ingress::Routing& routing, const ingress::Servers& servers,
                    const std::string& loaded, Done on_done) {
    on_done_ = std::move(on_done);
    config_ = ingress::haproxy_config(routing, site_, servers);
    map_ = ingress::haproxy_map(routing, loaded);
    backends_.clear();
    for (const auto& [name, placement] : routing.placements) {
        for (const std::string& service : placement.services) {
            if (backends_.empty() || backends_.back().first != ingress::backend_of(name)) {
                backends_.emplace_back(ingress::backend_of(name), std::vector<ingress::Server>());
            }
            if (const auto known = servers.find(service); known != servers.end()) {
                backends_.back().second.insert(backends_.back().second.end(), known->second.begin(),
                                               known->second.end());
            }
        }
    }
    const base::Result<std::string> present = io::read_file(site_.config(), longest_file);

    base::Result<void> written =
        io::write_file(site_.map(), std::accumulate(map_.begin(), map_.end(), std::string()),
                       private_file, io::Durable::no);
    if (written && (!present || *present != config_.text)) {
        written = io::write_file(site_.config(), config_.text, private_file, io::Durable::no);
    }
    if (!written) {
        return finish(written.error());
    }
    look();
}

bool Control::has_it(const std::string& answer) const {
    return answer.find("<" + config_.name + ">") != std::string::npos;
}

// If nobody answers, HAProxy doesn't run.
void Control::ask(const std::string& socket, const std::string& command, Then then) {
    command_ = std::make_unique<Command>(
        loop_, socket, command,
        [this, then = std::move(then)](const base::Result<std::string>& answer) {
            if (answer) {
                then(*answer);
            } else if (change_ != Change::keys) {
                again_.set(loop_.now() + between_looks);  // it is just starting, or starting anew
            } else if (answer.error().code == "ENOENT" || answer.error().code == "ECONNREFUSED") {
                start();
            } else {
                fail(answer.error().detail);
            }
        });
}

void Control::look() {
    ask(site_.admin(), "get var proc.rules\n",
        [this](const std::string& answer) { has_it(answer) ? swap() : reload(); });
}

// --- The keys

// The new table isn't visible before the commit.
void Control::swap() {
    if (map_ == known_map_) {
        return sync_servers(0);
    }
    ask(site_.admin(), "prepare map " + site_.map() + "\n", [this](const std::string& answer) {
        const std::size_t number = answer.find(": ");
        if (number == std::string::npos) {
            return fail(answer);
        }
        add_keys(0, std::to_string(std::stoul(answer.substr(number + 2))));
    });
}

void Control::add_keys(std::size_t from, const std::string& version) {
    if (from == map_.size()) {
        return ask(site_.admin(), "commit map @" + version + " " + site_.map() + "\n",
                   [this](const std::string& answer) {
                       if (!is_done(answer)) {
                           return fail(answer);
                       }
                       known_map_ = map_;
                       sync_servers(0);
                   });
    }
    std::string command = "add map @" + version + " " + site_.map() + " <<\n";
    std::size_t end = from;
    while (end < map_.size() && command.size() + map_[end].size() < longest_command) {
        command += map_[end++];
    }
    ask(site_.admin(), command + "\n", [this, end, version](const std::string& answer) {
        is_done(answer) ? add_keys(end, version) : fail(answer);
    });
}

// --- Services of the mesh

// Adds the new servers of each backend, and removes those that are gone. One that still has
// connections can't be removed. It gets no new ones, and goes the next time.
void Control::sync_servers(std::size_t from) {
    if (from == backends_.size()) {
        return finish(change_);
    }
    const std::string& name = backends_[from].first;
    ask(site_.admin(), "show servers state " + name + "\n", [this, from](const std::string& state) {
        const auto& [backend, wanted] = backends_[from];
        struct Known {
            bool unused = false;
            std::string weight;
        };
        std::map<std::string, Known> known;
        std::istringstream lines(state);
        for (std::string line; std::getline(lines, line);) {
            // be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state srv_uweight
            std::array<std::string, 8> word;
            std::istringstream words(line);
            for (std::string& one : word) {
                words >> one;
            }
            if (word[1] == backend && word[3].find(':') != std::string::npos) {
                known[word[3]] = {.unused = word[6] != "0", .weight = word[7]};
            }
        }
        std::string commands;
        for (const ingress::Server& server : wanted) {
            const std::string place = backend + "/" + server.name;
            const std::string weight = std::to_string(server.weight);
            const auto found = known.find(server.name);
            if (found == known.end()) {
                commands += "add server " + backend + "/" + ingress::server_line(server) +
                            "; enable server " + place + "; ";
                continue;
            }
            commands += found->second.unused ? "set server " + place + " state ready; " : "";
            commands += found->second.weight != weight
                            ? "set server " + place + " weight " + weight + "; "
                            : "";
            known.erase(found);
        }
        for (const auto& [gone, unused] : known) {
            const std::string place = backend + "/" + gone;
            commands += "set server " + place + " state maint; del server " + place + "; ";
        }
        if (commands.empty()) {
            return sync_servers(from + 1);
        }
        const bool is_long = commands.size() > longest_command;
        if (is_long) {
            commands.resize(commands.rfind("; ", longest_command));
        }
        ask(site_.admin(), commands + "\n",
            [this, from, is_long](const std::string&) { sync_servers(is_long ? from : from + 1); });
    });
}

// --- The process

void Control::reload() {
    change_ = Change::reloaded;
    until_ = loop_.now() + longest_change;
    ask(site_.master(), "reload\n", [this](const std::string&) { again_.set(loop_.now()); });
}

void Control::start() {
    if (!start_) {
        return finish(
            base::Error{"no-haproxy", "HAProxy doesn't run. Start it with: haproxy -W -S " +
                                          site_.master() + " -f " + site_.config()});
    }

    change_ = Change::started;
    until_ = loop_.now() + longest_change;

    // Only a user's own PATH may lack the folder where Debian has it.
    const char* const path = std::getenv("PATH");
    const std::string places = std::string(path != nullptr ? path : "/usr/bin:/bin") + ":/usr/sbin";
    if (!is_installed("haproxy", places)) {
        return fail("HAProxy is not installed: on Debian, install the package haproxy");
    }
    // It must not end with us, and there must not be two of them.
    io::SpawnOptions options;
    options.args = {"setsid",      "--fork", "flock", "--nonblock",   site_.folder + "/lock",
                    "haproxy",     "-W",     "-S",    site_.master(), "-f",
                    site_.config()};
    options.environment = {{"PATH", places}};
    auto process = io::Process::spawn(
        loop_, std::move(options), [this](int, int) { again_.set(loop_.now() + between_looks); });
    if (!process) {
        return fail(process.error().detail);
    }
    process_ = std::move(*process);
}

// Waits until the running HAProxy has this configuration.
void Control::wait_for_it() {
    if (loop_.now() >= until_) {
        return fail("HAProxy has not taken the new configuration in time");
    }
    ask(site_.master(), "show proc\n", [this](const std::string& processes) {
        if (processes.find("[failed: 0]") == std::string::npos) {
            return fail("HAProxy refuses the new configuration: see its log");
        }
        ask(site_.admin(), "get var proc.rules\n", [this](const std::string& answer) {
            if (has_it(answer)) {
                known_map_ = map_;
                return sync_servers(0);
            }
            again_.set(loop_.now() + between_looks);
        });
    });
}

void Control::finish(const base::Result<Change>& done) {
    change_ = Change::keys;
    const Done on_done = std::move(on_done_);
    on_done(done);
}

void Control::fail(const std::string& why) {
    finish(base::Error{"haproxy", why});
}

}  // namespace jetway::haproxy
