// Site: what the HTTP listener offers, and what each HTTP request means (docs/admin.md).
//
//     GET  /                      a list of all paths and requests
//     GET  /metrics               statistics for Prometheus; at=MACHINE: those of another router
//     GET  /metrics/SERVICE       the metrics of one instance: at=MACHINE&instance=NUMBER
//     GET  /sd/prometheus         where Prometheus finds all of these
//     GET  /ui                    the web page
//     GET  /api/v1/doctor         the findings of `jetway doctor`
//     GET  /healthz               200 while the router runs
//     GET  /readyz                200, or 503 and why
//     GET  /api/v1/NAME?ARG=…     a control request that only reads
//     POST /api/v1/NAME?ARG=…     any control request; a JSON object in the body can have arguments
//
// read() checks a request and who sent it, and says what to ask a router. respond() turns the
// router's answer into an HTTP response. Asking the router is left to the caller.
#pragma once

#include <functional>
#include <string>
#include <variant>
#include <vector>

#include "base/result.h"
#include "envelope/json.h"
#include "faces/http/scrape_plan.h"
#include "protocols/http/http.h"
#include "router/control/control_requests.h"

namespace jetway::http {

// Who sent a request.
struct Visitor {
    bool may_change = false;  // the router
    std::string why_not{};    // if it may not
    std::string why_not_read{};  // if it may only ask for /healthz and /readyz
};

// Rules of the listener where a request came in.
struct Entrance {
    // What may stand in Host, besides localhost and IP addresses. Other names are refused, because
    // a web page could let its own name lead to this address, and then use the router.
    std::vector<std::string> names{};
    bool any_name = false;
    std::string token{};  // it admits a visitor, and each change needs it; empty: none
    // Only /healthz, /readyz and this router's own /metrics are served.
    bool is_monitor = false;
    // /readyz also fails while this function returns a reason.
    std::function<std::string()> why_not_ready{};
};

// A question to a router.
struct Question {
    enum class For { api, metrics, readiness, discovery, instance, doctor };
    For made_for = For::api;
    std::string machine;  // empty: this one
    router::ControlRequest request;
    std::string host{};  // for `discovery`: where this request came in
    // For `instance`: the instance of a service, whose metrics are asked for.
    std::string service{};
    std::uint64_t instance = 0;
    ScrapeOptions scrape{};
};

// The path of the metrics that an instance offers by its capability `metrics=/PATH`; empty if it
// offers none.
std::string metrics_path(const std::vector<std::string>& capabilities, std::string_view address);

// True if the listener has a token, and the request gives it: as a bearer token, or from a browser as
// the password of any user.
bool has_token(const HttpRequest& request, const Entrance& entrance);

// Returns the question to a router, or the response if no router is needed.
std::variant<Question, HttpResponse> read(const HttpRequest& request, const Visitor& visitor,
                                          const Entrance& entrance);

// `answer` is the data of the router's answer, or its error.
HttpResponse respond(const Question& question, const base::Result<envelope::Json>& answer);
// The same for an answer that is still msgpack. It is much faster for long answers.
HttpResponse respond_packed(const Question& question, const base::Result<base::Bytes>& answer);

// The request as the data of an envelope.
base::Bytes pack(const router::ControlRequest& request);

}  // namespace jetway::http
