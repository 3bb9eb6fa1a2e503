#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>

#include "base/spelling.h"
#include "envelope/instance_address.h"
#include "faces/console/answer_text.h"
#include "faces/console/checks.h"
#include "faces/console/commands.h"
#include "faces/console/fields.h"
#include "faces/console/graph_text.h"
#include "faces/console/instance_check.h"
#include "faces/console/text.h"
#include "faces/console/topic_views.h"
#include "faces/console/verbs.h"
#include "faces/console/views.h"
#include "router/services/policy.h"

namespace jetway::console {

namespace {

using base::Result;
using envelope::Json;
using router::RequestArgument;
using router::RequestKind;

// One request, and the text of its answer.
struct View {
    std::string request;
    envelope::Json args{};
    std::function<std::string(const envelope::Json& answer, bool colour)> text{};
    bool json = false;  // print the answer as JSON
    // Optional: arguments that depend on the time of day.
    std::function<base::Result<void>(envelope::Json& args, WallTime now)> prepare{};
    // Optional: the code to finish with.
    std::function<std::string_view(const envelope::Json& answer)> code{};
    std::string warning{};          // optional: shown with the answer
    std::string checked_service{};  // optional: gets an InstanceCheck
};

class ViewCommand final : public Command {
public:
    explicit ViewCommand(View view) : view_(std::move(view)) {}

    void start(Host& host) override {
        if (view_.prepare) {
            if (const base::Result<void> ready = view_.prepare(view_.args, host.wall()); !ready) {
                host.fail(view_.request, ready.error());
                return;
            }
        }
        host.ask({.name = view_.request, .args = view_.args, .machine = host.machine()});
    }

    void on_answer(Host& host, std::uint64_t /*id*/, const base::Result<Json>& answer) override {
        if (check_.has_started()) {
            return check_.on_answer(host, answer);
        }
        if (!answer) {
            return host.fail(view_.request + " of router@" + host.machine(), answer.error());
        }
        host.print(view_.json ? json_line(*answer) + "\n" : view_.text(*answer, host.colour()));
        if (!view_.warning.empty()) {
            host.warn(view_.warning);
        }
        if (view_.request == "register" && text_at(*answer, "health") == "draining" &&
            !view_.json) {
            host.warn("it is drained, and gets no calls until `jetway undrain`");
        }
        if (view_.request == "register" && flag_at(*answer, "open") && !view_.json) {
            host.print_remark(
                "note: all members that aren't confined can reach this server, and it sees them as "
                "localhost. Give it a password, or an access rule in mesh.yml");
        }
        if (!view_.checked_service.empty() && !view_.json) {
            return check_.start(host, {view_.checked_service});
        }
        host.finish(view_.code ? view_.code(*answer) : std::string_view());
    }

private:
    View view_;
    InstanceCheck check_;
};

Made make_view(View view) {
    return CommandPtr(std::make_unique<ViewCommand>(std::move(view)));
}

using Text = std::string (*)(const Json& answer, bool colour);

std::string lookup_text(const Json& answer, bool colour) {
    return list_at(answer, "instances").empty()
               ? printable("no instance of " + text_at(answer, "service") + " is up and fits") +
                     "\n"
               : answer_text(answer, colour);
}

const std::map<std::string_view, Text> texts = {
    {"lookup", lookup_text},         {"status", status_text},
    {"services", services_text},     {"streams", streams_text},
    {"terminals", terminals_text},   {"neighbours", neighbours_text},
    {"explain", explain_text},       {"refusals", refusals_text},
    {"register", registration_text}, {"deregister", registration_text},
};

Result<void> check_argument(const RequestKind& kind, const RequestArgument& argument,
                            const std::string& value) {
    if (argument.name == "destination") {
        return check_destination(value);
    }
    if (argument.name == "service") {
        return kind.name == "lookup" && value.starts_with('?') ? Result<void>()
                                                               : check_service(value);
    }
    if (argument.name == "address") {
        const auto address = envelope::parse_instance_address(value);
        return address ? Result<void>() : usage(address.error().detail);
    }
    return {};
}

Made make_request(const RequestKind& kind, const Words& words) {
    router::ControlRequest request;
    request.name = kind.name;
    std::size_t next_word = 0;
    for (const RequestArgument& argument : kind.arguments) {
        const std::string option = "--" + std::string(argument.name);
        if (!argument.required && !words.has(option)) {
            continue;
        }
        const std::string value = argument.required ? words.word(next_word++) : words.value(option);
        if (const Result<void> valid = check_argument(kind, argument, value); !valid) {
            return valid.error();
        }
        if (const auto added = router::add_argument(request, argument.name, value); !added) {
            return usage(added.error().detail);
        }
    }
    Json args;
    for (const auto& [name, value] : request.texts) {
        args[name] = value;
    }
    for (const auto& [name, value] : request.flags) {
        args[name] = value;
    }
    for (const auto& [name, value] : request.numbers) {
        args[name] = value;
    }
    const auto text = texts.find(kind.name);
    const bool lacks_scheme =
        kind.name == "register" && request.text("address").find("://") == std::string::npos;
    return make_view(
        {.request = std::string(kind.name),
         .args = std::move(args),
         .text = text == texts.end() ? answer_text : text->second,
         .json = words.has("--json"),
         .code = [](const Json& answer) -> std::string_view {
             return text_at(answer, "outcome") == "refused" ? "refused" : "";
         },
         .warning = lacks_scheme ? "an address without a scheme means a 9P server: "
                                   "write tcp:// or http:// for others"
                                 : "",
         .checked_service = std::string(kind.name == "deregister" ? request.text("service") : "")});
}

std::string upper(std::string_view text) {
    std::string result(text == "destination" ? "dest" : text);
    std::transform(result.begin(), result.end(), result.begin(),
                   [](char c) { return c >= 'a' && c <= 'z' ? static_cast<char>(c - 32) : c; });
    return result;
}

}  // namespace

Verb verb_of(const RequestKind& kind) {
    Verb verb{.name = std::string(kind.name), .summary = std::string(kind.summary)};
    for (const RequestArgument& argument : kind.arguments) {
        const std::string name(argument.name);
        if (argument.required) {
            verb.words += (verb.words.empty() ? "" : " ") + upper(name);
            verb.more += upper(name) + ": " + std::string(argument.summary) + ".\n";
            verb.kinds.push_back(name == "destination" ? Kind::destination
                                 : name == "service"   ? Kind::service
                                                       : Kind::word);
            verb.least = ++verb.most;
        } else {
            const bool flag = argument.type == RequestArgument::Type::flag;
            verb.options.push_back(
                {"--" + name, flag ? "" : upper(name), std::string(argument.summary)});
        }
    }
    verb.options.push_back(json_option);
    verb.make = [&kind](const Words& words) { return make_request(kind, words); };
    return verb;
}

Made make_routes(const Words& words) {
    std::vector<std::string> names = words.plain;
    const bool all_word = !names.empty() && names.front() == "all";
    if (all_word) {
        names.erase(names.begin());
    }
    if (names.size() > 1) {
        return usage("expected `routes [all] [SERVICE]`");
    }
    const std::string service = names.empty() ? std::string() : names.front();
    const bool all = all_word || words.has("--all");
    const std::string moment = words.value("--at-time");
    if (words.has("--at-time")) {
        if (const auto age = age_of(moment, WallTime{}); !age) {
            return age.error();
        }
        if (all) {
            return usage(
                "--at-time can't be used with --all: a router remembers only the selected "
                "routes");
        }
    }
    View routes{.request = "routes", .args = {{"all", all}}, .json = words.has("--json")};
    routes.text = [service](const Json& answer, bool colour) {
        if (service.empty()) {
            return routes_text(answer, colour);
        }
        Json rows = Json::array();
        for (const Json& row : list_at(answer, "routes")) {
            if (text_at(row, "service") == service) {
                rows.push_back(row);
            }
        }
        return rows.empty() ? "no route to " + escaped(service) + " is known here\n"
                            : routes_text({{"routes", std::move(rows)}}, colour);
    };
    if (!moment.empty()) {
        routes.prepare = [moment](Json& args, WallTime now) -> Result<void> {
            const auto age = age_of(moment, now);
            if (!age) {
                return age.error();
            }
            args["ageMs"] = static_cast<std::uint64_t>(age->count());
            return {};
        };
    }
    return make_view(std::move(routes));
}

Made make_topics(const Words& words) {
    Json args;
    const std::string name = words.word(0);
    if (!name.empty()) {
        if (const Result<void> valid = check_service(name); !valid) {
            return valid.error();
        }
        args["name"] = name;
    }
    const auto text = [name](const Json& answer, bool colour) {
        return topics_text(answer, name, colour);
    };
    return make_view(
        {.request = "topics", .args = args, .text = text, .json = words.has("--json")});
}

Made make_graph(const Words& words) {
    const std::string format = base::lower_case(words.has("--format") ? words.value("--format")
                                                : words.plain.empty() ? "mermaid"
                                                                      : words.word(0));
    if (format != "mermaid" && format != "dot" && format != "json") {
        return usage("expected mermaid, dot or json, not " + escaped(format));
    }
    return make_view({.request = "graph",
                      .args = {{"all", words.has("--all")}},
                      .text =
                          [format](const Json& answer, bool) {
                              return format == "dot" ? graph_dot(answer) : graph_mermaid(answer);
                          },
                      .json = words.has("--json") || format == "json"});
}

Made make_policy(const Words& words) {
    services::Split split;
    Json args = Json::object();
    if (!words.plain.empty()) {
        args["service"] = words.word(0);
    }
    if (words.plain.size() > 1) {
        std::string text;
        for (std::size_t i = 1; i < words.plain.size(); ++i) {
            text += (i > 1 ? " " : "") + words.plain[i];
        }
        // Only the router knows whether the service is a pool.
        const auto policy = services::parse_policy(text, {.kind = services::Policy::Kind::pool});
        if (!policy) {
            return usage(policy.error().detail);
        }
        split = policy->split;
        args["policy"] = std::move(text);
    }
    return make_view({.request = "policy",
                      .args = std::move(args),
                      .text = policies_text,
                      .json = words.has("--json"),
                      .checked_service = split.empty() ? "" : words.word(0)});
}

// `split web v1=80 v2=20` is short for `policy web split=v1:80,v2:20`.
Made make_split(const Words& words) {
    std::string split = "split=";
    for (std::size_t i = 1; i < words.plain.size(); ++i) {
        std::string part = words.plain[i];
        std::replace(part.begin(), part.end(), '=', ':');
        if (part.find(' ') != std::string::npos) {
            return usage("expected VERSION=WEIGHT without blanks, not " + escaped(words.plain[i]));
        }
        split += (i > 1 ? "," : "") + part;
    }
    Words policy = words;
    policy.plain = {words.word(0), split};
    return make_policy(policy);
}

}  // namespace jetway::console
