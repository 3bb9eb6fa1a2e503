#include "cli/ingress/ingress_questions.h"

#include <cstring>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "base/units.h"
#include "cli/help/usage.h"
#include "cli/ingress/ingress_options.h"
#include "cli/output.h"
#include "config/yaml.h"
#include "faces/console/fields.h"
#include "faces/console/text.h"
#include "faces/ingress/changes.h"
#include "faces/ingress/explain.h"
#include "faces/ingress/haproxy.h"
#include "runtime/client/control.h"
#include "runtime/daemon/http_call.h"
#include "runtime/io/files/file.h"

namespace jetway::cli {

namespace {

// On failure it prints why.
std::optional<ingress::Routing> read_routing(const std::string& file) {
    const base::Result<std::string> text = io::read_file(file, config::max_yaml_bytes);
    if (!text) {
        complain("can't read the rules: " + text.error().detail);
        return std::nullopt;
    }
    config::Problems problems;
    std::optional<ingress::Routing> routing =
        ingress::parse_routing(*text, problems, ingress::DeadRules::warn);
    for (const config::Problem& problem : problems.take()) {
        complain(config::format(problem, file));
    }
    for (const config::Problem& warning : problems.take_warnings()) {
        complain("warning: " + config::format(warning, file));
    }
    return routing;
}

void print_sentences(const std::vector<std::string>& sentences) {
    for (const std::string& sentence : sentences) {
        print(console::printable(sentence) + "\n");
    }
}

// The request that makes HAProxy say its decision. It reaches no endpoint.
base::Result<daemon::HttpCall::Request> question_for(const std::string& folder,
                                                     const std::string& request,
                                                     const std::vector<std::string>& headers) {
    const std::string path = request.substr(request.find(' ') + 1);  // no rule looks at the method
    if (!path.starts_with('/') || path.find_first_of(" \r\n") != std::string::npos) {
        return base::Error{"usage", "expected a request such as 'GET /news', not " + request};
    }
    const std::string socket = ingress::Site{.folder = folder, .listen = {}}.debug();
    if (std::error_code failed; !std::filesystem::exists(socket, failed)) {
        return base::Error{"no-router", "this user finds no ingress in the folder " + folder +
                                            ". Name its --folder, or use sudo for the system's"};
    }
    daemon::HttpCall::Request question{
        .server = io::Endpoint::unix_socket(socket),
        .message = {.host = "localhost", .path = "/debug/explain" + path, .fields = {}}};
    for (const std::string& header : headers) {
        const std::size_t end = header.find_first_of(":=");
        if (end == std::string::npos || header.find_first_of("\r\n") != std::string::npos) {
            return base::Error{"usage", "expected a header such as 'Name: value', not " + header};
        }
        const std::string name = header.substr(0, end);
        if (::strcasecmp(name.c_str(), "host") == 0) {
            question.message.host = header.substr(end + 1);
        } else {
            question.message.fields.emplace_back(name, header.substr(end + 1));
        }
    }
    return question;
}

}  // namespace

int show_ingress_status(const RouterOptions& options) {
    client::Runtime runtime;
    int exit_code = exit_yes;
    const auto router = reach_router(runtime, options, exit_code);
    if (!router) {
        return exit_code;
    }
    const auto found =
        client::control(*router, {"lookup", {{"service", "ingress"}}, {}}, options.timeout);
    if (!found) {
        return fail("ingress status", found.error());
    }
    const envelope::Json& all = console::list_at(*found, "instances");
    if (all.empty()) {
        complain("the mesh knows no ingress: start `jetway ingress deployment.yml --machine NAME`");
        return exit_negative;
    }
    std::string newest;
    for (const envelope::Json& one : all) {
        const std::string version = console::text_at(one, "version");
        newest = ::strverscmp(version.c_str(), newest.c_str()) > 0 ? version : newest;
    }
    for (const envelope::Json& one : all) {
        const std::string version = console::text_at(one, "version");
        print_sentences({console::text_at(one, "machineId") + ": " +
                         (version.empty() ? "no version" : "version " + version) +
                         (version == newest ? "" : ", behind version " + newest)});
        exit_code = version == newest ? exit_code : exit_negative;
    }
    return exit_code;
}

int explain_http(const std::string& folder, const std::string& request,
                 const std::vector<std::string>& headers) {
    constexpr std::size_t longest = std::size_t{64} << 10U;
    base::Result<daemon::HttpCall::Request> question = question_for(folder, request, headers);
    if (!question) {
        return fail("explain --http", question.error());
    }
    question->body_bytes_max = longest;
    client::Runtime runtime;
    std::optional<base::Result<unsigned>> status;
    const daemon::HttpCall call(runtime.loop(), std::move(*question), std::chrono::seconds(5),
                                [&](const auto& result) { status.emplace(result); });
    runtime.wait_until([&] { return status.has_value(); }, base::never);
    if (!*status) {
        return fail("HAProxy doesn't answer", {"no-router", status->error().detail});
    }
    const std::string& body = call.body();
    const base::Result<envelope::Json> answer = envelope::parse_json(body);
    if (!answer || !answer->contains("routedTo")) {
        print_sentences({"The ingress itself answers with status " + std::to_string(**status) +
                         ": " + body.substr(0, body.find('\n'))});
        return **status == 200 ? exit_yes : exit_negative;
    }
    const std::optional<ingress::Routing> routing = read_routing(ingress::last_rules_file(folder));
    if (!routing) {
        return exit_invalid;
    }
    const base::Result<std::uint64_t> route = base::parse_count(console::text_at(*answer, "route"));
    print_sentences(
        ingress::explain(*routing, {.path = console::text_at(*answer, "path"),
                                    .key = console::text_at(*answer, "key"),
                                    .user = console::text_at(*answer, "user"),
                                    .rule = console::text_at(*answer, "rule"),
                                    .to = console::text_at(*answer, "routedTo"),
                                    .route = route ? *route : 0,
                                    .service_rule = console::text_at(*answer, "serviceRule")}));
    return exit_yes;
}

bool is_routing_file(const std::string& file) {
    const base::Result<std::string> text = io::read_file(file, config::max_yaml_bytes);
    return text && ingress::has_placements(*text);
}

int plan_routing(const std::string& file, const std::string& against) {
    const std::optional<ingress::Routing> then = read_routing(file);
    std::error_code ignored;
    const std::string old = std::filesystem::is_directory(against, ignored)
                                ? ingress::last_rules_file(against)
                                : against;
    if (then && !std::filesystem::exists(old, ignored)) {
        return complain_usage(
            "plan",
            "there are no rules at " + against +
                ": name the old routing file with --against, or use sudo for the system's ingress");
    }
    const std::optional<ingress::Routing> now = then ? read_routing(old) : std::nullopt;
    if (!now) {
        return exit_invalid;
    }
    const std::vector<std::string> changes = ingress::changes(*now, *then);
    print_sentences(changes);
    if (changes.empty()) {
        print("no key goes to another endpoint\n");
    }
    return exit_yes;
}

}  // namespace jetway::cli
