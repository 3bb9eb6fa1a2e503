// `jetway dismiss`: asks agents to finish their work and leave.
#include <CLI/CLI.hpp>
#include <deque>
#include <nlohmann/json.hpp>

#include "cli/console/client_host.h"
#include "cli/find_router.h"
#include "cli/membership/issuer_folder.h"
#include "cli/verbs.h"
#include "envelope/digest.h"
#include "faces/console/fields.h"
#include "faces/console/text.h"
#include "protocols/enrollment/ephemeral.h"

namespace jetway::cli {

namespace {

struct DismissOptions {
    std::vector<std::string> machines;
    std::string token;
    std::string file = packaged_deployment;
    RouterOptions router;
};

// Asks each router for its status, and sends those that fit a dismissal which the CA has signed.
class DismissCommand final : public console::Command {
public:
    // Either `machines` or `token` is empty.
    DismissCommand(const io::Issuer& ca, const std::vector<std::string>& machines,
                   std::string token)
        : ca_(ca), token_(std::move(token)) {
        for (const std::string& machine : std::set(machines.begin(), machines.end())) {
            unasked_.push_back({.name = "status", .machine = machine});
        }
    }

    void start(console::Host& host) override {
        if (!token_.empty()) {
            unasked_.push_back({.name = "graph", .machine = host.machine()});
        }
        ask_more(host);
    }

    void on_answer(console::Host& host, std::uint64_t id,
                   const base::Result<envelope::Json>& answer) override {
        const console::Request asked = asked_.extract(id).mapped();
        if (!answer) {
            base::Error why = answer.error();
            if (why.code == "no-route" && token_.empty()) {
                why.detail += "; `jetway members --each` shows the agent's name for each host";
            }
            miss(host, asked.machine, why);
        } else if (asked.name == "graph") {
            for (const envelope::Json& row : console::list_at(*answer, "machines")) {
                if (console::flag_at(row, "reachable")) {
                    unasked_.push_back(
                        {.name = "status", .machine = console::text_at(row, "machineId")});
                }
            }
        } else if (asked.name == "status") {
            on_status(host, asked.machine, *answer);
        } else {
            ++dismissed_;
            host.print(console::printable(asked.machine) + " finishes its work and leaves.\n");
        }
        ask_more(host);
    }

private:
    void miss(console::Host& host, const std::string& machine, const base::Error& why) {
        host.complain(machine + " is not dismissed", why);
        failure_ = why.code;
    }

    void on_status(console::Host& host, const std::string& machine, const envelope::Json& status) {
        if (!status.contains("agent")) {
            if (token_.empty() || enrollment::is_ephemeral_name(machine)) {
                miss(host, machine, {"unsupported", "it is no agent"});
            }
        } else if (token_.empty() ||
                   console::text_at(console::object_at(status, "agent"), "token") == token_) {
            const base::Result<base::Bytes> signature = ca_.sign(base::as_bytes(
                envelope::dismissal_statement(machine, console::number_at(status, "incarnation"))));
            if (!signature) {
                return miss(host, machine, signature.error());
            }
            unasked_.push_back({.name = "certificates",
                                .args = {{"dismiss", envelope::base64(*signature)}},
                                .machine = machine});
        }
    }

    void ask_more(console::Host& host) {
        constexpr std::size_t in_flight_max = 32;
        for (; asked_.size() < in_flight_max && !unasked_.empty(); unasked_.pop_front()) {
            asked_.emplace(host.ask(unasked_.front()), unasked_.front());
        }
        if (asked_.empty() && dismissed_ == 0 && failure_.empty()) {
            host.fail("dismiss", {"failed", "no agent of that token can be reached"});
        } else if (asked_.empty()) {
            host.finish(dismissed_ > 0 && !failure_.empty() ? "incomplete" : failure_);
        }
    }

    const io::Issuer& ca_;
    std::string token_;
    std::deque<console::Request> unasked_;
    std::map<std::uint64_t, console::Request> asked_;
    std::size_t dismissed_ = 0;
    std::string failure_;  // the last code
};

int run_dismiss(const DismissOptions& options) {
    if (options.machines.empty() == options.token.empty()) {
        complain("expected either the names of agents or --token");
        return exit_usage;
    }
    int exit_code = exit_yes;
    client::Runtime runtime;
    const auto router = reach_router(runtime, options.router, exit_code);
    const auto folder = router ? IssuerFolder::open(options.file, exit_code) : nullptr;
    if (!folder) {
        return exit_code;
    }
    folder->members().read_all();
    const base::Result<std::string> token =
        options.token.empty() ? std::string() : find_token_id(options.token, *folder);
    const base::Result<io::Issuer> ca = token ? folder->files().issuer() : token.error();
    if (!ca) {
        return fail_setup(ca.error());
    }
    DismissCommand command(*ca, options.machines, *token);
    return ClientHost(*router, {.timeout = options.router.timeout}).run(command);
}

}  // namespace

void add_dismiss(CLI::App& verb, Context& context) {
    verb.footer(
        "Run it at the issuer. Each agent takes no new work, lets its command finish, delivers\n"
        "the results, and ends. It can join again, unless you also cancel its token.\n\n"
        "Examples:\n"
        "  sudo jetway dismiss gpu-k4b6fds4sb3tpr\n"
        "  sudo jetway dismiss --token 3f9a61c07b2e");
    const auto options = std::make_shared<DismissOptions>();
    verb.add_option("MACHINE", options->machines, "the agents' names, from `jetway members --each`")
        ->transform([](const std::string& worker) {  // as a job's error names it
            return worker.substr(worker.find('@') + 1);
        })
        ->check([](const std::string& name) {
            return envelope::valid_name(name)
                       ? ""
                       : "expected a machine's name; for a fleet, use --token";
        });
    verb.add_option("--token", options->token, "all agents that joined with this token")
        ->type_name("ID");
    add_file_option(verb, options->file);
    add_router_options(verb, options->router);
    verb.callback([options, &context] { context.exit_code = run_dismiss(*options); });
}

}  // namespace jetway::cli
