// `jetway debug`: the router's debug terminal, with a line editor. It runs the same session as the
// router's debug socket (faces/console/debug_session.h), on the connection that every verb uses.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <csignal>
#include <filesystem>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>

#include "cli/console/client_host.h"
#include "cli/console/line_editor.h"
#include "cli/find_router.h"
#include "cli/input.h"
#include "cli/output.h"
#include "cli/queued_output.h"
#include "cli/verbs.h"
#include "faces/console/debug_session.h"
#include "runtime/client/control.h"
#include "runtime/io/files/file.h"
#include "runtime/io/loop/readable.h"
#include "runtime/io/loop/signals.h"
#include "runtime/io/loop/timer.h"

namespace jetway::cli {

namespace {

using console::DebugSession;

constexpr base::Duration names_age = std::chrono::seconds(5);  // older names are asked for again
constexpr base::Duration names_timeout = std::chrono::milliseconds(500);

struct DebugOptions {
    RouterOptions router;
    std::string machine;
};

// $XDG_STATE_HOME/jetway/history. Empty if that folder can't be made.
std::string history_file() {
    std::filesystem::path folder = environment("XDG_STATE_HOME");
    if (!folder.is_absolute()) {
        folder = environment("HOME");
        if (!folder.is_absolute()) {
            return {};
        }
        folder /= ".local/state";
    }
    folder /= "jetway";
    return io::make_private_folder(folder) ? (folder / "history").string() : std::string();
}

class Debugger {
public:
    Debugger(client::Client& client, const DebugOptions& options, const Context& context,
             bool typed)
        : client_(client),
          session_(
              {.machine = client.machine_id(),
               .at = options.machine,
               .ending = typed ? DebugSession::Ending::nothing : DebugSession::Ending::empty_line,
               .colour = context.colour,
               .address = [&client] { return client.address(); }}),
          timer_(client.runtime().loop(),
                 [this] {
                     session_.on_time(moment());
                     go_on();
                 }),
          signals_(client.runtime().loop(), {SIGINT}, [this](int) { interrupted_ = true; }) {}

    // Reads from a terminal.
    int edit() {
        auto watched = io::Readable::watch(client_.runtime().loop(), STDIN_FILENO, [this] {
            readable_ = true;
            stdin_->stop();
        });
        stdin_ = watched ? std::move(*watched) : nullptr;
        editor_.emplace(LineEditor::Hooks{.wait_for_key = [this] { return wait_for_input(); },
                                          .complete =
                                              [this](const std::string& before) {
                                                  return console::completions(before, names());
                                              }},
                        history_file());
        while (open()) {
            editing_ = true;
            const LineEditor::Read read = editor_->read(session_.prompt());
            editing_ = false;
            if (read.end == LineEditor::End::end_of_input) {
                print("\n");
                break;
            }
            if (read.end == LineEditor::End::given_up) {
                interrupted_ = false;
                print("\n");
                session_.interrupt(moment());
                go_on();
                continue;
            }
            type(read.line + "\n");
            run_command();
        }
        return finish();
    }

    // Reads from a pipe or a file.
    int read() {
        LineInput input(&client_.runtime().loop(), {.line_bytes_max = std::size_t{1} << 20U});
        const ReaderWatch reader(client_.runtime().loop());
        const auto is_over = [&] { return !open() || interrupted_ || reader.is_gone(); };
        while (!is_over() && !input.has_ended()) {
            std::optional<LineInput::Line> line;
            client_.runtime().wait_until(
                [&] {
                    return line || is_over() ||
                           (session_.wants_input() && ((line = input.next()) || input.has_ended()));
                },
                base::never);
            if (line && line->is_too_long) {
                exit_code_ = fail("stdin", {"too-large", "a line has more than 1 MiB"});
            } else if (line) {
                type(line->text + "\n");
                client_.runtime().loop().run_once(base::Duration::zero());  // for a signal
            }
        }
        exit_code_ = input.failure() ? fail("stdin", *input.failure()) : exit_code_;
        if (!is_over()) {
            session_.on_end(moment());
            go_on();
        }
        client_.runtime().wait_until(is_over, base::never);
        return finish();
    }

private:
    DebugSession::Moment moment() {
        return {client_.runtime().loop().now(), std::chrono::system_clock::now()};
    }

    bool open() const { return client_.is_open() && !session_.ended(); }

    int finish() const {
        if (client_.is_open()) {
            return exit_code_;
        }
        return fail("debug of " + client_.machine_id(), client_.why_closed());
    }

    // Returns false after Ctrl-C, or if the router is gone.
    bool wait_for_input() {
        readable_ = stdin_ == nullptr;
        if (stdin_ != nullptr) {
            stdin_->start();
        }
        client_.runtime().wait_until([this] { return readable_ || interrupted_ || !open(); },
                                     base::never);
        return readable_ && !interrupted_ && open();
    }

    // Runs what was typed until it is done. A command that never finishes goes on while the next
    // line is typed.
    void run_command() {
        while (open() && !session_.idle() && !session_.follows()) {
            client_.runtime().wait_until(
                [this] { return interrupted_ || !open() || session_.idle() || session_.follows(); },
                base::never);
            if (std::exchange(interrupted_, false)) {
                session_.interrupt(moment());
                go_on();
                print("\n");
            }
        }
    }

    void type(const std::string& text) {
        client_.runtime().now();  // updates the loop's clock
        session_.on_bytes(base::as_bytes(text), moment());
        go_on();
    }

    void go_on() {
        for (bool more = true; more;) {
            more = false;
            for (const DebugSession::SentRequest& request : session_.take_requests()) {
                send(request);
                more = true;
            }
            if (const std::string text = session_.take_output(moment()); !text.empty()) {
                if (editing_) {
                    editor_->print_above(text);
                } else {
                    print(text);
                }
                more = true;
            }
        }
        timer_.set(session_.wake_at());
    }

    void send(const DebugSession::SentRequest& sent) {
        const std::uint64_t id = sent.id;
        OnJsonAnswer on_answer;
        if (id != 0) {
            on_answer = [this, id](const base::Result<envelope::Json>& answer,
                                   std::string_view source) {
                session_.on_answer(id, answer, std::string(source), moment());
                go_on();
                return session_.waits_for(id);
            };
        }
        // The session has its own, shorter deadlines.
        send_request(client_, sent.request, std::chrono::minutes(10), on_answer);
    }

    // The names to complete words with.
    const console::Names& names() {
        const base::Instant now = client_.runtime().now();
        if (names_at_ == base::Instant{} || now - names_at_ > names_age) {
            names_at_ = now;
            const auto graph = client::control(client_, {"graph", {}, {}}, names_timeout);
            if (graph) {
                names_ = console::names_in(*graph);
            }
        }
        return names_;
    }

    client::Client& client_;
    DebugSession session_;
    io::Timer timer_;
    io::Signals signals_;
    std::unique_ptr<io::Readable> stdin_;
    int exit_code_ = exit_yes;
    bool readable_ = false;
    bool interrupted_ = false;
    std::optional<LineEditor> editor_;
    bool editing_ = false;  // the prompt is shown
    console::Names names_;
    base::Instant names_at_{};
};

int run_debug(const DebugOptions& options, const Context& context) {
    client::Runtime runtime;
    int exit_code = exit_yes;
    const auto client = reach_router(runtime, options.router, exit_code);
    if (!client) {
        return exit_code;
    }
    if (!options.machine.empty()) {
        const auto there =
            client::control(*client, {"status", {}, options.machine}, options.router.timeout);
        if (!there) {
            return fail("status of router@" + options.machine, there.error());
        }
    }
    const bool typed = ::isatty(STDIN_FILENO) == 1 && context.to_terminal;
    Debugger debugger(*client, options, context, typed);
    return typed ? debugger.edit() : debugger.read();
}

}  // namespace

void add_debug(CLI::App& verb, Context& context) {
    verb.footer(
        "Type `help` for the subcommands. Tab completes subcommands, services and machines.\n"
        "Ctrl-C ends a command, Ctrl-D ends the terminal.\n"
        "From a pipe, an empty line follows each answer.\n\n"
        "Examples:\n"
        "  jetway debug\n"
        "  jetway debug machine-c\n"
        "  echo 'routes gpu-server' | jetway debug");
    const auto options = std::make_shared<DebugOptions>();
    verb.add_option("MACHINE", options->machine, "ask the router of this machine");
    add_router_options(verb, options->router);
    verb.callback([options, &context] { context.exit_code = run_debug(*options, context); });
}

}  // namespace jetway::cli
