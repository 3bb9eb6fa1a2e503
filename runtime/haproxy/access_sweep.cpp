#include "runtime/haproxy/access_sweep.h"

#include <utility>

#include "router/services/words.h"

namespace jetway::haproxy {

namespace {

constexpr int sweep_passes = 5;
constexpr base::Duration sweep_interval = std::chrono::seconds(1);
constexpr const char* list_streams = "show sess";

}  // namespace

AccessSweep::AccessSweep(io::Loop& loop, const ingress::Folder& folder,
                         const ingress::LocalAccess& access)
    : loop_(loop),
      master_(folder.master()),
      access_(access),
      next_pass_(loop, [this] { begin_pass(); }) {}

void AccessSweep::start() {
    passes_left_ = sweep_passes;
    next_pass_.set(loop_.now());
}

void AccessSweep::begin_pass() {
    --passes_left_;
    steps_ = {{.process = {}, .command = "show proc"}};
    send_next();
}

void AccessSweep::send_next() {
    if (steps_.empty()) {
        return next_pass_.set(passes_left_ > 0 ? loop_.now() + sweep_interval : base::never);
    }
    command_ = std::make_unique<Command>(
        loop_, master_, steps_.front().process + steps_.front().command + "\n",
        [this](const base::Result<std::string>& answer) {
            const Step step = std::move(steps_.front());
            steps_.pop_front();
            if (!answer) {
                passes_left_ = sweep_passes;
            } else if (step.process.empty()) {
                on_processes(*answer);
            } else if (step.command == list_streams) {
                for (std::string& command : access_.stream_shutdowns(*answer)) {
                    steps_.push_front({step.process, std::move(command)});
                }
            }
            send_next();
        });
}

// A line begins with the PID and the type. The current worker comes before the old ones.
void AccessSweep::on_processes(std::string_view list) {
    bool is_old = false;
    while (!list.empty()) {
        std::string_view line = services::next_part(list, "\n");
        const std::string process = "@!" + std::string(services::next_part(line, " ")) + " ";
        if (services::next_part(line, " ") != "worker") {
            continue;
        }
        steps_.push_front({process, access_.refusal_command()});
        if (std::exchange(is_old, true)) {
            steps_.push_back({process, list_streams});
            continue;
        }
        for (std::string& command : access_.server_shutdowns()) {
            steps_.push_back({process, std::move(command)});
        }
    }
}

}  // namespace jetway::haproxy
