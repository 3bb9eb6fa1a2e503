#include "faces/http/scrape_plan.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <filesystem>

#include "base/address.h"
#include "base/in_quotes.h"
#include "protocols/http/content.h"
#include "protocols/http/query.h"

namespace jetway::http {

namespace {

std::string query_encoded(std::string_view text) {
    return percent_encoded(text, [](unsigned char byte) {
        return (byte < 0x80 && std::isalnum(byte) != 0) || byte == '-' || byte == '.' ||
               byte == '_';
    });
}

std::string with_parameters(std::string target, const ScrapeOptions& options) {
    const Query own = read_target(target).value_or(Query());
    for (const auto& parameter : options.parameters) {
        if (std::ranges::none_of(own.args,
                                 [&](const auto& one) { return one.first == parameter.first; })) {
            target += target.find('?') == std::string::npos ? '?' : '&';
            target += query_encoded(parameter.first) + '=' + query_encoded(parameter.second);
        }
    }
    return target;
}

// RFC 3986, section 5.2, for a reference without a scheme and a host.
std::string resolved_target(std::string_view current, std::string_view reference) {
    const std::size_t mark = std::min(reference.find('?'), reference.size());
    std::filesystem::path path(current.substr(0, current.find('?')));
    if (mark > 0) {
        path = (path.parent_path() / reference.substr(0, mark)).lexically_normal();
    }
    return path.string().append(reference.substr(mark));
}

bool is_redirect(unsigned status) {
    return status == 301 || status == 302 || status == 303 || status == 307 || status == 308;
}

// Many servers name no type or a wrong one for the text format.
std::string metrics_type_of(const HttpHead& head) {
    const std::string* type = head.only("content-type");
    const std::string name = media_type_of(head).name;
    const bool is_known =
        type != nullptr && type->find(',') == std::string::npos &&
        (name == "application/openmetrics-text" || name == "application/vnd.google.protobuf" ||
         (name == "text/plain" && type->find("version=") != std::string::npos));
    return is_known ? *type : "text/plain; version=0.0.4; charset=utf-8";
}

}  // namespace

ScrapeOptions scrape_options_of(const HttpHead& request) {
    using Seconds = std::chrono::duration<double>;
    ScrapeOptions options;
    if (const std::string* field = request.only("x-prometheus-scrape-timeout-seconds")) {
        options.is_from_prometheus = true;
        double seconds = 0;
        std::from_chars(field->data(), field->data() + field->size(), seconds);
        if (seconds > 0) {
            options.timeout = std::chrono::ceil<std::chrono::milliseconds>(
                std::min<Seconds>(Seconds(seconds), ScrapeOptions::timeout_max));
        }
    }
    if (const std::string* field = request.only("accept"); field != nullptr && *field != "*/*") {
        options.accept = *field;
    }
    options.accepts_gzip = request.lists("accept-encoding", "gzip");
    return options;
}

ScrapePlan::ScrapePlan(std::string service, envelope::InstanceAddress instance,
                       const std::string& path, ScrapeOptions options)
    : service_(std::move(service)),
      instance_(std::move(instance)),
      options_(std::move(options)),
      first_target_(with_parameters(path, options_)),
      host_(service_),
      target_(first_target_) {}

ClientRequest ScrapePlan::request() const {
    const auto timeout_ms = options_.timeout / std::chrono::milliseconds(1);
    std::string seconds = std::to_string(timeout_ms / 1'000);
    if (timeout_ms % 1'000 != 0) {
        seconds += '.' + std::to_string(1'000 + timeout_ms % 1'000).substr(1);
    }
    return {.host = host_,
            .path = target_,
            .fields = {{"User-Agent", "jetway"},
                       {"Accept", options_.accept},
                       {"Accept-Encoding", options_.accepts_gzip ? "gzip" : "identity"},
                       {"X-Prometheus-Scrape-Timeout-Seconds", seconds}}};
}

base::Result<void> ScrapePlan::on_other_status(const HttpHead& head) {
    const std::string* location = head.only("location");
    const base::Result<void> followed =
        is_redirect(head.status) && location != nullptr
            ? follow(*location)
            : base::Error{"http", "it answered with HTTP status " + std::to_string(head.status)};
    return followed || (head.status < 500 && try_own_host()) ? base::Result<void>() : followed;
}

bool ScrapePlan::try_own_host() {
    if (std::exchange(has_tried_own_host_, true)) {
        return false;
    }
    const bool is_ipv6 = instance_.host.find(':') != std::string::npos;
    host_ = is_ipv6 ? "[" + instance_.host + "]" : instance_.host;
    host_ += instance_.port == 80 ? "" : ":" + std::to_string(instance_.port);
    target_ = first_target_;
    redirects_ = 0;
    return true;
}

base::Result<void> ScrapePlan::follow(std::string_view location) {
    if (++redirects_ > redirects_max) {
        return base::Error{"http",
                           "it redirected more than " + std::to_string(redirects_max) + " times"};
    }
    const base::Error leaves{"http",
                             "it redirected to " + base::in_quotes(location) +
                                 ", but a router follows only redirects within the instance"};
    location = location.substr(0, location.find('#'));
    if (const std::size_t end = location.find_first_of(":/?");
        end != std::string_view::npos && location[end] == ':') {
        if (!equal_ignoring_case(location.substr(0, end + 3), "http://")) {
            return leaves;
        }
        location.remove_prefix(end + 1);
    }
    if (location.starts_with("//")) {
        const std::size_t end = std::min(location.find_first_of("/?", 2), location.size());
        if (!is_instance(location.substr(2, end - 2))) {
            return leaves;
        }
        host_ = location.substr(2, end - 2);
        target_ = "/";
        location.remove_prefix(end);
    }
    target_ = resolved_target(target_, location);
    return {};
}

// A server builds the URL from the Host that it got or from its own name, and may add its port.
bool ScrapePlan::is_instance(std::string_view authority) const {
    if (equal_ignoring_case(authority, host_)) {
        return true;
    }
    const bool has_port =
        authority.find(':') != std::string_view::npos && !authority.ends_with(']');
    const auto address =
        base::parse_address("tcp://" + lower_case(authority) + (has_port ? "" : ":80"));
    if (!address || address->port != instance_.port) {
        return false;
    }
    const bool is_local =
        base::is_loopback_host(instance_.host) || base::is_wildcard_host(instance_.host);
    return address->host == instance_.host || equal_ignoring_case(address->host, service_) ||
           (is_local && address->host == "localhost") ||
           (instance_.host == "localhost" && base::is_loopback_host(address->host));
}

base::Result<HttpResponse> ScrapePlan::response(const HttpHead& head, std::string body) const {
    HttpResponse response{.type = metrics_type_of(head), .body = std::move(body)};
    if (is_compressed(head)) {
        const std::string* coding = head.only("content-encoding");
        if (!options_.accepts_gzip || coding == nullptr || !equal_ignoring_case(*coding, "gzip")) {
            return base::Error{"http", "its metrics are compressed in a way that wasn't requested"};
        }
        response.fields.emplace_back("Content-Encoding", "gzip");
    }
    return response;
}

}  // namespace jetway::http
