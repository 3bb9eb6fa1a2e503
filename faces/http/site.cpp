#include "faces/http/site.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/in_quotes.h"
#include "base/units.h"
#include "envelope/address.h"
#include "envelope/digest.h"
#include "faces/http/metrics.h"
#include "faces/http/page.h"
#include "protocols/enrollment/ephemeral.h"
#include "protocols/http/query.h"

namespace jetway::http {

using envelope::Json;

namespace {

constexpr std::string_view api = "/api/v1/";

HttpResponse text(std::string body, unsigned status = 200) {
    HttpResponse response;
    response.status = status;
    response.type = "text/plain; charset=utf-8";
    response.body = std::move(body);
    return response;
}

HttpResponse json(const Json& value) {
    HttpResponse response;
    response.body = envelope::write_json(value) + "\n";
    return response;
}

HttpResponse not_allowed(std::string_view allowed, std::string_view why) {
    HttpResponse response = http_error(405, "method", why);
    response.fields.emplace_back("Allow", allowed);
    return response;
}

std::string_view type_name(router::RequestArgument::Type type) {
    using Type = router::RequestArgument::Type;
    return type == Type::number ? "number" : type == Type::flag ? "true or false" : "text";
}

HttpResponse index() {
    Json list = Json::array();
    for (const router::RequestKind& kind : router::request_kinds()) {
        Json arguments = Json::array();
        for (const router::RequestArgument& one : kind.arguments) {
            arguments.push_back({{"name", one.name},
                                 {"type", type_name(one.type)},
                                 {"about", one.summary},
                                 {"required", one.required}});
        }
        list.push_back({{"path", std::string(api) + std::string(kind.name)},
                        {"about", kind.summary},
                        {"arguments", std::move(arguments)}});
    }
    return json({{"schema", "jetway.index/1"},
                 {"paths",
                  {{{"path", "/metrics"}, {"about", "Metrics for Prometheus, text format 0.0.4"}},
                   {{"path", "/metrics/SERVICE?at=MACHINE&instance=NUMBER"},
                    {"about", "The metrics of one instance of a service"}},
                   {{"path", "/sd/prometheus"},
                    {"about", "All targets of the mesh, for http_sd_configs of Prometheus"}},
                   {{"path", "/healthz"}, {"about", "200 while the router runs"}},
                   {{"path", "/readyz"}, {"about", "200 if it accepts envelopes, else 503"}}}},
                 {"requests", std::move(list)},
                 {"at", "Add at=MACHINE to ask another machine's router"}});
}

bool knows(const Entrance& entrance, std::string_view host) {
    return entrance.any_name || is_address(host) || equal_ignoring_case(host, "localhost") ||
           std::any_of(entrance.names.begin(), entrance.names.end(),
                       [host](const std::string& name) { return equal_ignoring_case(host, name); });
}

std::optional<HttpResponse> why_not(const HttpRequest& request, const Entrance& entrance) {
    const std::string* host = request.head.only("host");
    if (host != nullptr && !knows(entrance, host_of(*host))) {
        return http_error(403, "forbidden",
                          "this router doesn't know the name " + base::in_quotes(host_of(*host)) +
                              ": use its IP address, or add the name to `names` of this listener "
                              "in the deployment file");
    }
    if (const std::string& target = request.head.target;
        entrance.is_monitor && target != "/healthz" && target != "/readyz" &&
        target != "/metrics") {
        return http_error(404, "not-found", "expected /healthz, /readyz or /metrics, and no query");
    }
    if (request.head.count("origin") > 0) {
        const std::string* origin = request.head.only("origin");
        const bool own = origin != nullptr && host != nullptr &&
                         (*origin == "http://" + *host || *origin == "https://" + *host);
        if (!own) {
            return http_error(403, "forbidden", "web pages of other origins may not use this");
        }
    }
    return std::nullopt;
}

HttpResponse token_needed(const std::string& what) {
    HttpResponse refused =
        http_error(401, "forbidden",
                   what + " needs this listener's token: send `Authorization: Bearer TOKEN`");
    refused.fields.emplace_back("WWW-Authenticate", "Bearer, Basic realm=\"Jetway\"");
    return refused;
}

// Arguments come in the query, or as a JSON object in the body.
base::Result<void> read_args(const HttpRequest& http, const Query& query, Question& question) {
    std::vector<std::pair<std::string, std::string>> args = query.args;
    if (!http.body.empty()) {
        const base::Result<Json> body = envelope::parse_json(http.body);
        if (!body || !body->is_object()) {
            return base::Error{"bad-request", "expected a JSON object of arguments as the body"};
        }
        for (const auto& [name, value] : body->items()) {
            if (!value.is_string() && !value.is_boolean() && !value.is_number()) {
                return base::Error{"bad-request", base::in_quotes(name) +
                                                      ": expected text, a number, true or false"};
            }
            args.emplace_back(name, value.is_string() ? value.get<std::string>() : value.dump());
        }
    }
    for (const auto& [name, value] : args) {
        if (name != "at") {
            if (const base::Result<void> added = add_argument(question.request, name, value);
                !added) {
                return added;
            }
        } else if (envelope::valid_name(value)) {
            question.machine = value;
        } else {
            return base::Error{"bad-request", "`at`: expected the name of a machine, not " +
                                                  base::in_quotes(value)};
        }
    }
    return {};
}

// The targets of the whole mesh. All have this router's address, and tell by their parameters what
// to read: https://prometheus.io/docs/prometheus/latest/http_sd/
HttpResponse discovery(const std::string& host, const Json& answer) {
    Json targets = Json::array();
    const auto add = [&](const std::string& path, const std::string& machine,
                         const std::string& name, Json labels) {
        labels["__metrics_path__"] = path;
        labels["__param_at"] = machine;
        labels["machine"] = machine;
        labels["instance"] = name;
        if (enrollment::is_ephemeral_name(machine)) {
            labels["ephemeral"] = "true";
        }
        targets.push_back({{"targets", {host}}, {"labels", std::move(labels)}});
    };
    for (const Json& machine : answer.value("machines", Json::array())) {
        add("/metrics", machine, machine, Json::object());
    }
    for (const Json& row : answer.value("services", Json::array())) {
        const auto capabilities = row.value("capabilities", std::vector<std::string>());
        if (metrics_path(capabilities, row.value("address", "")).empty()) {
            continue;
        }
        const std::string service = row.value("name", "");
        const std::string machine = row.value("machineId", "");
        const std::string number = std::to_string(row.value("instance", std::uint64_t{0}));
        add("/metrics/" + service, machine, service + "." + number + "@" + machine,
            {{"service", service},
             {"version", row.value("version", "")},
             {"__param_instance", number}});
    }
    return json(targets);
}

unsigned status_of(std::string_view code) {
    if (code == "bad-envelope" || code == "bad-request") {
        return 400;
    }
    if (code == "forbidden") {
        return 403;
    }
    if (code == "no-route" || code == "no-instance") {
        return 404;
    }
    if (code == "timeout") {
        return 504;
    }
    return code == "overloaded" || code == "too-large" ? 503 : 502;
}

HttpResponse readiness(const base::Result<Json>& answer) {
    if (!answer) {
        return text(answer.error().detail + "\n", 503);
    }
    const std::string state = answer->value("state", "");
    if (state == "running") {
        return answer->value("locked", false)
                   ? text("locked: it can't read the rules of mesh.yml\n", 503)
                   : text("ready\n");
    }
    return text(state == "ending" ? "shutting down\n" : "draining\n", 503);
}

std::variant<Question, HttpResponse> ask_readiness(Question question, const Entrance& entrance) {
    if (const std::string why = entrance.why_not_ready ? entrance.why_not_ready() : "";
        !why.empty()) {
        return text(why + "\n", 503);
    }
    question.made_for = Question::For::readiness;
    return question;
}

// `at` and `instance` of the pages for Prometheus. Other parameters are for the instance. A job of
// Prometheus sends its parameters to all targets, so a router's own page ignores them.
base::Result<void> read_place(const Query& query, Question& question) {
    for (const auto& [name, value] : query.args) {
        const base::Result<std::uint64_t> number = base::parse_count(value);
        if (name == "at" && envelope::valid_name(value)) {
            question.machine = value;
        } else if (name == "instance" && number) {
            question.instance = *number;
        } else if (name != "at" && name != "instance" &&
                   (!question.service.empty() || question.scrape.is_from_prometheus)) {
            question.scrape.parameters.emplace_back(name, value);
        } else {
            return base::Error{"bad-request", "expected at=MACHINE, and instance=NUMBER, not " +
                                                  base::in_quotes(name + "=" + value)};
        }
    }
    return {};
}

}  // namespace

std::string metrics_path(const std::vector<std::string>& capabilities, std::string_view address) {
    constexpr std::string_view mark = "metrics=/";
    const auto found = std::find_if(capabilities.begin(), capabilities.end(),
                                    [&](const std::string& one) { return one.starts_with(mark); });
    return found == capabilities.end() || !address.starts_with("http://")
               ? ""
               : found->substr(mark.size() - 1);
}

bool has_token(const HttpRequest& request, const Entrance& entrance) {
    const std::string* field = request.head.only("authorization");
    if (field == nullptr || entrance.token.empty()) {
        return false;
    }
    const std::string scheme = field->substr(0, field->find(' '));
    std::string given = field->substr(field->find(' ') + 1);
    if (equal_ignoring_case(scheme, "Basic")) {
        given = base::as_text(envelope::from_base64(given).value_or(base::Bytes()));
        given.erase(0, given.find(':') + 1);
    } else if (!equal_ignoring_case(scheme, "Bearer")) {
        return false;
    }
    return envelope::same_secret(entrance.token, given);
}

std::variant<Question, HttpResponse> read(const HttpRequest& request, const Visitor& visitor,
                                          const Entrance& entrance) {
    if (std::optional<HttpResponse> refused = why_not(request, entrance)) {
        return std::move(*refused);
    }
    const std::optional<Query> query = read_target(request.head.target);
    if (!query) {
        return http_error(400, "bad-request", "expected a path such as /metrics");
    }
    const std::string& method = request.head.method;
    const bool reads = method == "GET" || method == "HEAD";
    const std::string& path = query->path;
    if (!visitor.why_not_read.empty() && path != "/healthz" && path != "/readyz") {
        return entrance.token.empty() ? http_error(403, "forbidden", visitor.why_not_read)
                                      : token_needed("this client");
    }
    Question question;
    if (std::optional<HttpResponse> file = page_response(path)) {
        return reads ? std::move(*file) : not_allowed("GET, HEAD", "expected GET");
    }
    if (path == "/api/v1/doctor") {
        if (!reads || !query->args.empty()) {
            return reads ? http_error(400, "bad-request", "doctor has no arguments")
                         : not_allowed("GET, HEAD", "expected GET");
        }
        question.made_for = Question::For::doctor;
        return question;
    }
    if (path.starts_with(api)) {
        question.request.name = path.substr(api.size());
        if (router::find_request(question.request.name) == nullptr) {
            return http_error(404, "not-found", "there is no such request: GET / lists them all");
        }
        if (!reads && method != "POST") {
            return not_allowed("GET, HEAD, POST", "expected GET or POST");
        }
        if (const base::Result<void> valid = read_args(request, *query, question); !valid) {
            return http_error(400, valid.error().code, valid.error().detail);
        }
        if (question.request.changes_router()) {
            if (reads) {
                return not_allowed("POST", "this changes the router: use POST");
            }
            if (!visitor.may_change) {
                return http_error(403, "forbidden", visitor.why_not);
            }
            if (!entrance.token.empty() && !has_token(request, entrance)) {
                return token_needed("a change");
            }
        }
        return question;
    }
    constexpr std::string_view of_service = "/metrics/";
    const bool there = path == "/" || path == "/metrics" || path == "/healthz" ||
                       path == "/readyz" || path == "/sd/prometheus" ||
                       (path.starts_with(of_service) &&
                        envelope::valid_name(std::string_view(path).substr(of_service.size())));
    if (!there) {
        return http_error(404, "not-found", "there is no such path: GET / lists them all");
    }
    if (!reads) {
        return not_allowed("GET, HEAD", "expected GET");
    }
    if (path == "/") {
        return index();
    }
    if (path == "/healthz") {
        return text("ok\n");
    }
    if (path == "/sd/prometheus") {
        question.made_for = Question::For::discovery;
        question.request.name = "services";
        const std::string* host = request.head.only("host");
        question.host = host != nullptr ? *host : "localhost";
        return question;
    }
    question.request.name = "statistics";
    if (path == "/readyz") {
        return ask_readiness(std::move(question), entrance);
    }
    question.made_for = path == "/metrics" ? Question::For::metrics : Question::For::instance;
    if (question.made_for == Question::For::instance) {
        question.service = path.substr(of_service.size());
    }
    question.scrape = scrape_options_of(request.head);
    if (const base::Result<void> valid = read_place(*query, question); !valid) {
        return http_error(400, valid.error().code, valid.error().detail);
    }
    return question;
}

HttpResponse respond(const Question& question, const base::Result<Json>& answer) {
    if (question.made_for == Question::For::readiness) {
        return readiness(answer);
    }
    if (!answer) {
        return http_error(status_of(answer.error().code), answer.error().code,
                          answer.error().detail);
    }
    if (question.made_for == Question::For::discovery) {
        return discovery(question.host, *answer);
    }
    if (question.made_for == Question::For::metrics) {
        HttpResponse response;
        response.type = "text/plain; version=0.0.4; charset=utf-8";
        response.body = metrics_text(*answer);
        return response;
    }
    return json(*answer);
}

HttpResponse respond_packed(const Question& question, const base::Result<base::Bytes>& answer) {
    if (!answer) {
        return respond(question, answer.error());
    }
    if (question.made_for != Question::For::api) {
        return respond(question, envelope::to_json(*answer));
    }
    const base::Result<std::string> written = envelope::json_text(*answer);
    if (!written) {
        return respond(question, written.error());
    }
    HttpResponse response;
    response.body = *written + "\n";
    return response;
}

base::Bytes pack(const router::ControlRequest& request) {
    Json args = Json::object();
    for (const auto& [name, value] : request.texts) {
        args[name] = value;
    }
    for (const auto& [name, value] : request.flags) {
        args[name] = value;
    }
    for (const auto& [name, value] : request.numbers) {
        args[name] = value;
    }
    base::Bytes data;
    envelope::append_json(data, {{"request", request.name}, {"args", std::move(args)}});
    return data;
}

}  // namespace jetway::http
