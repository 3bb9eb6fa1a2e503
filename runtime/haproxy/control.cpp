#include "runtime/haproxy/control.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <sstream>
#include <utility>

#include "base/words.h"
#include "router/services/words.h"
#include "runtime/haproxy/server_sync.h"
#include "runtime/haproxy/stop.h"
#include "runtime/io/files/file.h"
#include "runtime/io/loop/descriptor.h"

namespace jetway::haproxy {

namespace {

constexpr base::Duration longest_change = std::chrono::seconds(15);
constexpr base::Duration between_looks = std::chrono::milliseconds(20);
constexpr std::size_t longest_file = std::size_t{64} << 20U;
constexpr std::size_t longest_command = 14'000;  // HAProxy says nothing to one beyond its buffer
constexpr unsigned private_file = 0600;

// `stats` is HAProxy's CSV for the backends. Its fifth column counts the requests in flight.
bool lists_requests(std::string_view stats) {
    for (auto line = services::next_part(stats, "\n"); !line.empty();
         line = services::next_part(stats, "\n")) {
        std::string_view count;
        for (int column = 0; column < 5; ++column) {
            count = services::next_part(line, ",");
        }
        if (count != "0" && count != "scur") {
            return true;
        }
    }
    return false;
}

// Only a user's own PATH may lack the folder where Debian has it.
std::string search_path() {
    const char* const path = std::getenv("PATH");
    return std::string(path != nullptr ? path : "/usr/bin:/bin") + ":/usr/sbin";
}

bool is_done(const std::string& answer) {
    return answer.find_first_not_of('\n') == std::string::npos;
}

}  // namespace

bool is_installed() {
    std::istringstream folders(search_path());
    for (std::string folder; std::getline(folders, folder, ':');) {
        if (::access((folder + "/haproxy").c_str(), X_OK) == 0) {
            return true;
        }
    }
    return false;
}

Control::Control(io::Loop& loop, ingress::Folder folder, Start start, std::function<void()> on_exit)
    : loop_(loop),
      folder_(std::move(folder)),
      start_(start),
      on_exit_(std::move(on_exit)),
      again_(loop, [this] { wait_for_it(); }) {}

void Control::apply(ingress::HaproxyConfig config, Done on_done) {
    on_done_ = std::move(on_done);
    config_ = std::move(config);
    if (!config_.server_map.empty()) {
        config_.server_map.push_back(ingress::ring_entry(ring_));
    }
    last_words_.clear();
    base::Result<void> written;
    for (const auto& [file, text] :
         {std::pair(folder_.map(), base::joined(config_.map, "")),
          std::pair(folder_.server_map(), base::joined(config_.server_map, "")),
          std::pair(folder_.server_state(), failing_servers({})),
          std::pair(folder_.config(), config_.text)}) {
        const base::Result<std::string> present = io::read_file(file, longest_file);
        if (written && (!present || *present != text)) {
            written = io::write_file(file, text, private_file, io::Durable::no);
        }
    }
    if (!written) {
        return finish(written.error());
    }
    start_ == Start::as_child && (process_ == nullptr || !process_->running()) ? start() : look();
}

bool Control::has_requests() {
    if (!is_counting_) {
        is_counting_ = true;
        count_ = std::make_unique<Command>(loop_, folder_.admin(), "show stat -1 2 -1\n",
                                           [this](const base::Result<std::string>& stats) {
                                               is_counting_ = false;
                                               has_requests_ = stats && lists_requests(*stats);
                                           });
    }
    return has_requests_;
}

bool Control::has_it(const std::string& answer) const {
    return answer.find(config_.name) != std::string::npos;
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
                finish(answer.error());
            }
        });
}

void Control::look() {
    ask(folder_.admin(), "get var proc.rules; get var proc.steering\n",
        [this](const std::string& answer) {
            if (!has_it(answer)) {
                return reload();
            }
            // Somebody else may have restarted it, with another release.
            is_ring_tested_&& answer.find("tested") != std::string::npos ? swap() : test_ring(0);
        });
}

// Tries the layouts from this one on. The result goes into the file, too, for the next process.
void Control::test_ring(std::size_t layout) {
    has_failed_self_test_ = layout == ingress::ring_layouts.size();
    if (config_.server_map.empty() || has_failed_self_test_) {
        is_ring_tested_ = false;
        return swap();
    }
    command_ = std::make_unique<Command>(
        loop_, folder_.self_test(), ingress::self_test_request(ingress::ring_layouts.at(layout)),
        [this, layout](const base::Result<std::string>& response) {
            if (!response || !ingress::has_passed_self_test(*response)) {
                return test_ring(layout + 1);
            }
            is_ring_tested_ = true;
            ring_ = ingress::ring_layouts.at(layout);
            config_.server_map.back() = ingress::ring_entry(ring_);
            const base::Result<void> written =
                io::write_file(folder_.server_map(), base::joined(config_.server_map, ""),
                               private_file, io::Durable::no);
            written ? swap() : finish(written.error());
        });
}

// --- The keys

// The new table isn't visible before the commit.
void Control::swap() {
    const bool has_keys = config_.map == known_map_;
    if (has_keys && config_.server_map == known_server_map_) {
        return sync_servers(false);
    }
    const Upload upload =
        has_keys ? Upload{std::string(ingress::Folder::server_map_name), &config_.server_map,
                          &known_server_map_}
                 : Upload{std::string(ingress::Folder::map_name), &config_.map, &known_map_};
    ask(folder_.admin(), "prepare map " + upload.name + "\n",
        [this, upload](const std::string& answer) {
            const std::size_t number = answer.find_first_of("0123456789");
            if (number == std::string::npos) {
                return fail(answer);
            }
            add_keys(upload, 0,
                     answer.substr(number, answer.find_first_of(" \n", number) - number));
        });
}

void Control::add_keys(const Upload& upload, std::size_t from, const std::string& version) {
    const std::vector<std::string>& lines = *upload.lines;
    if (from == lines.size()) {
        return ask(folder_.admin(), "commit map @" + version + " " + upload.name + "\n",
                   [this, upload](const std::string& answer) {
                       if (!is_done(answer)) {
                           return fail(answer);
                       }
                       *upload.known = *upload.lines;
                       swap();
                   });
    }
    std::string command = "add map @" + version + " " + upload.name + " <<\n";
    std::size_t end = from;
    while (end < lines.size() && command.size() + lines[end].size() < longest_command) {
        command += lines[end++];
    }
    ask(folder_.admin(), command + "\n", [this, upload, end, version](const std::string& answer) {
        is_done(answer) ? add_keys(upload, end, version) : fail(answer);
    });
}

// --- Servers

// With `is_check`, the commands have been sent, and none may be left.
void Control::sync_servers(bool is_check) {
    ask(folder_.admin(), "show servers state; get var proc.features\n",
        [this, is_check](const std::string& state) {
            const ServerChanges changes = server_changes(state, config_.backends);
            if (is_check && !changes.needed.empty()) {
                return finish(base::Error{
                    "EAGAIN",
                    "HAProxy has not done `" + changes.needed.front() + "`: " + last_words_});
            }
            std::deque<std::string> commands;
            if (!is_check) {
                commands.assign(changes.needed.begin(), changes.needed.end());
                commands.insert(commands.end(), changes.tidying.begin(), changes.tidying.end());
            }
            send_commands(std::move(commands), !changes.needed.empty());
        });
}

void Control::send_commands(std::deque<std::string> commands, bool needs_check) {
    if (commands.empty()) {
        return needs_check ? sync_servers(true) : finish(change_);
    }
    std::string line;
    for (; !commands.empty() && line.size() < longest_command; commands.pop_front()) {
        line += (line.empty() ? "" : "; ") + commands.front();
    }
    ask(folder_.admin(), line + "\n",
        [this, rest = std::move(commands), needs_check](const std::string& answer) {
            constexpr std::size_t shown_bytes_max = 300;
            last_words_ = answer.substr(0, shown_bytes_max);
            std::ranges::replace(last_words_, '\n', ' ');
            send_commands(rest, needs_check);
        });
}

// --- The process

// A new process would take all servers as healthy.
void Control::reload() {
    ask(folder_.admin(), "show servers state\n", [this](const std::string& state) {
        const base::Result<void> written = io::write_file(
            folder_.server_state(), failing_servers(state), private_file, io::Durable::no);
        if (!written) {
            return finish(written.error());
        }
        change_ = Change::reloaded;
        until_ = loop_.now() + longest_change;
        ask(folder_.master(), "reload\n", [this](const std::string&) { again_.set(loop_.now()); });
    });
}

void Control::start() {
    if (start_ == Start::never) {
        return finish(
            base::Error{"no-haproxy", "HAProxy doesn't run. Start it with: haproxy -W -S " +
                                          folder_.master() + " -f " + folder_.config()});
    }

    change_ = Change::started;
    until_ = loop_.now() + longest_change;
    if (!is_installed()) {
        return fail(std::string(not_installed));
    }
    spawn();
}

void Control::spawn() {
    io::SpawnOptions options;
    std::optional<io::Descriptor> lock;
    if (start_ == Start::detached) {
        // It must not end with us, and there must not be two of them.
        const base::Result<int> taken = take_lock(folder_);
        is_lock_busy_ = !taken;
        if (!taken) {  // the other one is starting or ending
            return taken.error().code == "EWOULDBLOCK" ? again_.set(loop_.now() + between_looks)
                                                       : finish(taken.error());
        }
        lock.emplace(*taken);
        options.args = {"setsid", "--fork"};
    } else {
        // A master that reloads can lose SIGTERM. Its workers end when it is killed. The shell
        // checks that this program has not ended before the signal was set.
        options.args = {"setpriv",
                        "--pdeathsig",
                        "KILL",
                        "--ambient-caps",
                        "-all",
                        "sh",
                        "-c",
                        R"([ "$PPID" = "$0" ] && exec "$@")",
                        std::to_string(::getpid())};
        options.own_group = true;
        options.stdio = io::SpawnOptions::Stdio::lines;
        options.on_line = [this](std::string_view line, auto) {
            if (last_words_.empty() && !line.starts_with("[NOTICE]") &&
                !line.starts_with("[WARNING]")) {
                last_words_ = line;
            }
        };
    }
    options.args.insert(options.args.end(),
                        {"haproxy", "-W", "-S", folder_.master(), "-f", folder_.config()});
    options.environment = {{"PATH", search_path()}};
    auto process =
        io::Process::spawn(loop_, std::move(options), [this](int, int) { on_child_exit(); });
    if (!process) {
        return fail(process.error().detail);
    }
    process_ = std::move(*process);
    again_.set(loop_.now() + between_looks);
}

void Control::on_child_exit() {
    if (start_ != Start::as_child) {
        return;
    }
    if (on_done_) {
        fail("HAProxy has ended: " + last_words_);
    } else if (on_exit_) {
        on_exit_();
    }
}

// Waits until the running HAProxy has this configuration.
void Control::wait_for_it() {
    if (loop_.now() >= until_) {
        return fail("HAProxy has not taken the new configuration in time");
    }
    if (change_ == Change::started && start_ == Start::detached && !is_locked(folder_)) {
        return is_lock_busy_ ? spawn() : fail("HAProxy has ended at its start: see its log");
    }
    ask(folder_.master(), "show proc\n", [this](const std::string& processes) {
        // Without this count, a refusal shows when the time is over.
        if (processes.find("[failed: ") != std::string::npos &&
            processes.find("[failed: 0]") == std::string::npos) {
            return fail("HAProxy refuses the new configuration: " +
                        (last_words_.empty() ? "see its log" : last_words_));
        }
        ask(folder_.admin(), "get var proc.rules\n", [this](const std::string& answer) {
            if (has_it(answer)) {
                known_map_ = config_.map;
                known_server_map_ = config_.server_map;
                return test_ring(0);
            }
            again_.set(loop_.now() + between_looks);
        });
    });
}

void Control::finish(const base::Result<Change>& done) {
    change_ = Change::keys;
    again_.cancel();
    command_ = nullptr;
    const Done on_done = std::exchange(on_done_, nullptr);
    on_done(done);
}

void Control::fail(const std::string& why) {
    finish(base::Error{"haproxy", why});
}

}  // namespace jetway::haproxy
