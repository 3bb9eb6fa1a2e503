// The verbs that ask routers something. They come from the same table as the verbs of the debug
// terminal (faces/console/verbs.h).
#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>

#include "base/text_decoder.h"
#include "base/words.h"
#include "cli/agent/agent_folder.h"
#include "cli/console/client_host.h"
#include "cli/find_router.h"
#include "cli/help/usage.h"
#include "cli/ingress/ingress_options.h"
#include "cli/ingress/ingress_questions.h"
#include "cli/mesh_facts.h"
#include "cli/output.h"
#include "cli/verbs.h"
#include "faces/console/fields.h"
#include "faces/console/reconcile.h"
#include "faces/console/verbs.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

namespace {

using console::Verb;
using envelope::Json;

struct Typed {
    RouterOptions router;
    std::string machine;
    console::Words words;
    std::string ledger;  // --check of `ledger`
    std::string http;    // --http of `explain`
    std::string folder = default_ingress_folder();
};

// An agent's socket is private. Other commands don't take it, since they would act with its roles.
RouterOptions with_running_agent(RouterOptions options) {
    constexpr std::size_t listed_max = 16;
    const Environment here = read_environment();
    if (!options.socket.empty() || !here.socket_variable.empty()) {
        return options;
    }
    std::vector<RunningAgent> agents = running_agents();
    std::ranges::stable_sort(agents, std::greater(), &RunningAgent::is_own);
    if (here.sockets.empty() && std::ranges::count_if(agents, &RunningAgent::is_own) == 1) {
        options.socket = agents.front().socket;
        return options;
    }
    // The package starts a router of its own beside an agent's unit.
    for (std::size_t i = 0; i < std::min(agents.size(), listed_max); ++i) {
        if (here.sockets.empty() || agents[i].is_own || agents[i].socket.starts_with("/run/")) {
            complain("an agent runs here: add --socket " + base::shell_word(agents[i].socket));
        }
    }
    return options;
}

int run(const Verb& verb, const Typed& typed, const Context& context) {
    const base::Result<console::CommandPtr> command = console::make_command(verb, typed.words);
    if (!command) {
        return complain_usage(verb.name, command.error().detail);
    }
    client::Runtime runtime;
    int exit_code = exit_yes;
    const auto client = reach_router(runtime,
                                     verb.name == "status" || verb.name == "pools"
                                         ? with_running_agent(typed.router)
                                         : typed.router,
                                     exit_code);
    if (!client) {
        return exit_code;
    }
    if (verb.name == "ping" || verb.name == "trace") {
        warn_if_refused(*client, typed.words.word(0), "forbidden", "calls are refused");
    }
    exit_code = ClientHost(*client, {.machine = typed.machine,
                                     .timeout = typed.router.timeout,
                                     .colour = context.colour})
                    .run(**command);
    if (exit_code == exit_negative && !verb.kinds.empty() &&
        (verb.kinds.front() == console::Kind::destination ||
         verb.kinds.front() == console::Kind::service)) {
        print_call_hint(*client, typed.words.word(0), "no-route");
    }
    return exit_code;
}

// `ledger --check FILE`: compares the answers that `ledger --json` printed. No router is asked.
int check_ledger(const std::string& file, const Context& context) {
    constexpr std::size_t longest = std::size_t{64} << 20U;
    const base::Result<std::string> saved = io::read_file(file, longest);
    const base::Result<std::string> text = saved ? base::decode_text(*saved) : saved;
    const base::Result<Json> json =
        text ? envelope::parse_json(*text) : base::Result<Json>(text.error());
    if (!json) {
        return complain_usage("ledger", file + ": " + json.error().detail);
    }
    const Json& first = console::list_at(*json, "first");
    const Json& second = console::list_at(*json, "second");
    if (second.empty()) {
        return complain_usage("ledger", file + ": expected the output of `jetway ledger --json`");
    }
    const console::Reconciled result =
        console::reconcile({first.begin(), first.end()}, {second.begin(), second.end()});
    print(console::ledger_text(result, context.colour));
    return result.faults.empty() ? exit_yes : exit_negative;
}

std::string footer(const Verb& verb) {
    if (verb.examples.empty()) {
        return verb.more;
    }
    std::string text = verb.more + (verb.more.empty() ? "" : "\n") + "Examples:";
    for (const std::string_view example : verb.examples) {
        text += "\n  jetway " + std::string(example);
    }
    return text;
}

// `explain --http` asks the ingress, and no router.
void add_http(CLI::App& explain, Typed& typed) {
    CLI::Option* http =
        explain.add_option("--http", typed.http, "explain an HTTP request to the ingress instead")
            ->type_name("REQUEST")
            ->excludes("--json");
    explain.add_option("--folder", typed.folder, "the folder of that ingress")
        ->type_name("DIR")
        ->needs(http);
    explain.get_option("--header")->take_last();
    explain.footer(explain.get_footer() +
                   "\n  jetway explain --http 'GET /api/v2/x' --header 'X-Routing-Key: acme'");
}

std::string_view help_group_of(const Verb& verb) {
    const auto is_one_of = [&verb](std::initializer_list<std::string_view> names) {
        return std::find(names.begin(), names.end(), verb.name) != names.end();
    };
    const router::RequestKind* request = router::find_request(verb.name);
    if ((request != nullptr && request->can_change()) || is_one_of({"split", "rollout"})) {
        return help_group::manage;
    }
    if (is_one_of(
            {"doctor", "explain", "ping", "trace", "refusals", "events", "history", "ledger"})) {
        return help_group::troubleshoot;
    }
    return help_group::inspect;
}

void add(CLI::App& app, Context& context, const Verb& verb) {
    const auto typed = std::make_shared<Typed>();
    typed->words.verb = verb.name;
    typed->router.timeout = verb.timeout;
    CLI::App* sub =
        app.add_subcommand(verb.name, verb.summary)->group(std::string(help_group_of(verb)));
    sub->footer(footer(verb));
    if (verb.most > 0) {
        sub->add_option("words", typed->words.plain)->group("");
    }
    for (const console::Option& option : verb.options) {
        const std::string names =
            (option.short_name.empty() ? "" : option.short_name + ",") + option.name;
        const auto set = [typed, name = option.name](const std::string& value) {
            typed->words.options[name] = value;
        };
        if (option.value.empty()) {
            sub->add_flag_callback(
                names, [set] { set({}); }, option.summary);
        } else {
            sub->add_option_function<std::string>(names, set, option.summary)
                ->type_name(option.value);
        }
    }
    if (!verb.at.empty()) {
        sub->add_option(std::string(verb.at), typed->machine, "ask the router of this machine")
            ->type_name("MACHINE");
    }
    if (verb.name == "ledger") {
        sub->add_option("--check", typed->ledger, "check what --json printed, and ask no router")
            ->type_name("FILE");
    }
    if (verb.name == "explain") {
        add_http(*sub, *typed);
    }
    add_router_options(*sub, typed->router);
    if (verb.name == "drain") {
        sub->get_option("--timeout")
            ->group("Options")
            ->description("how long to wait for running jobs and open connections");
    }
    sub->callback([typed, sub, &context, &verb] {
        if (!typed->http.empty()) {
            context.exit_code =
                explain_http(typed->folder, typed->http, sub->get_option("--header")->results());
            return;
        }
        if (verb.name == "explain" && sub->count("--header") > 1) {
            context.exit_code = complain_usage(verb.name, "only --http takes several --header");
            return;
        }
        context.exit_code = typed->ledger.empty() ? run(verb, *typed, context)
                                                  : check_ledger(typed->ledger, context);
    });
}

}  // namespace

void add_router_verbs(CLI::App& app, Context& context, std::string_view group) {
    for (const Verb& verb : console::verbs()) {
        if (verb.make && help_group_of(verb) == group) {
            add(app, context, verb);
        }
    }
}

}  // namespace jetway::cli
