// A program with a router inside, and a service that needs no socket.
//
//     jetway-embedded deployment.yml machine-a ./a.sock &
//     jetway request greeter Ada --socket ./a.sock
//
// It serves until SIGTERM or Ctrl-C. clients/cpp/README.md explains the parts.
#include <csignal>
#include <cstdio>
#include <memory>
#include <string>

#include "config/deployment.h"
#include "envelope/cursor.h"
#include "envelope/packer.h"
#include "runtime/daemon/server.h"
#include "runtime/io/files/file.h"
#include "runtime/io/loop/signals.h"

namespace {

using namespace jetway;

constexpr std::size_t file_size_max = std::size_t{8} << 20U;

int fail(const base::Error& error) {
    std::fprintf(stderr, "%s\n", error.detail.c_str());
    return 1;
}

base::Result<daemon::Server::Options> load(const std::string& file, const std::string& name) {
    const base::Result<std::string> text = io::read_file(file, file_size_max);
    if (!text) {
        return text.error();
    }
    const config::Checked checked = config::parse_deployment(*text);
    if (!checked.deployment) {
        return base::Error{"config", config::format(checked.problems.front(), file)};
    }
    std::optional<config::MachineConfig> machine = checked.deployment->machine(name);
    if (!machine) {
        return base::Error{"config", file + " has no machine " + name};
    }
    daemon::Server::Options options;
    options.machine = std::move(*machine);
    options.folder = io::folder_of(file);
    options.on_report = [](const base::Report& report) {
        if (report.level >= base::Report::Level::warning) {
            std::fprintf(stderr, "router: %s\n", report.event.c_str());
        }
    };
    return options;
}

void greet(daemon::InProcessClient& greeter, const envelope::EnvelopeView& request) {
    if (request.is_answer() || request.id.empty()) {
        return;  // nobody waits for an answer
    }
    std::string_view name;
    const bool has_name = envelope::Cursor(request.data).read_text(name);
    base::Bytes greeting;
    envelope::Packer(greeting).text("hello, " + std::string(has_name ? name : "stranger"));

    envelope::EnvelopeFields answer;
    answer.destination = request.answer_to();
    answer.in_reply_to = request.id;
    answer.data = greeting;
    if (const base::Result<void> sent = greeter.send(answer); !sent) {
        std::fprintf(stderr, "greeter: %s\n", sent.error().detail.c_str());
    }
}

int serve(io::Loop& loop, daemon::Server& server) {
    envelope::ServiceEntry entry;
    entry.name = "greeter";
    std::unique_ptr<daemon::InProcessClient> greeter;
    greeter = server.attach(
        {entry}, [&greeter](const envelope::EnvelopeView& request) { greet(*greeter, request); });
    if (!greeter->is_open()) {
        return fail({"closed", greeter->why_closed()});
    }
    const io::Signals signals(loop, {SIGTERM, SIGINT},
                              [&](int) { server.shut_down([&loop] { loop.stop(); }); });
    loop.run();
    return 0;
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 4) {
        return fail({"usage", "usage: jetway-embedded DEPLOYMENT MACHINE SOCKET"});
    }
    base::Result<daemon::Server::Options> options = load(argv[1], argv[2]);
    if (!options) {
        return fail(options.error());
    }
    options->socket = argv[3];

    io::Loop loop;  // outlives everything that uses it
    const auto server = daemon::Server::start(loop, std::move(*options));
    return server ? serve(loop, **server) : fail(server.error());
}
