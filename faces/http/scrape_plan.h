// ScrapePlan: the HTTP requests with which a router reads the metrics of one instance for
// Prometheus, and the answer that Prometheus gets.
//
// Promises: the instance sees the formats, the compression, the timeout and the parameters that
// Prometheus has asked for, and no credentials. Redirects never leave the instance. The answer has
// a media type of metrics, so an instance can't put a web page on the router's address.
// Left to others: the connections, which all lead to the instance, and the deadline.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "envelope/instance_address.h"
#include "protocols/http/client.h"
#include "protocols/http/http.h"

namespace jetway::http {

// The options of a scrape, as the router's client has sent them.
struct ScrapeOptions {
    static constexpr base::Duration timeout_max = std::chrono::minutes(10);

    base::Duration timeout = std::chrono::seconds(10);  // the default of Prometheus
    bool is_from_prometheus = false;                    // it has named its timeout
    std::string accept = "text/plain";
    bool accepts_gzip = false;
    std::vector<std::pair<std::string, std::string>> parameters{};  // decoded
};

// Reads all but the parameters.
ScrapeOptions scrape_options_of(const HttpHead& request);

class ScrapePlan {
public:
    static constexpr unsigned redirects_max = 10;  // as in Prometheus

    // `path` is that of the capability `metrics`. Its own parameters win over those of `options`.
    ScrapePlan(std::string service, envelope::InstanceAddress instance, const std::string& path,
               ScrapeOptions options);

    ClientRequest request() const;
    // Call it for a status other than 200. If it succeeds, request() is the next one to send.
    base::Result<void> on_other_status(const HttpHead& head);
    // The instance may serve only its own host name, and not the service's. Returns true if
    // request() has changed to that name.
    bool try_own_host();
    // The answer for the client, from the instance's answer with the status 200.
    base::Result<HttpResponse> response(const HttpHead& head, std::string body) const;

private:
    base::Result<void> follow(std::string_view location);
    bool is_instance(std::string_view authority) const;

    std::string service_;
    envelope::InstanceAddress instance_;
    ScrapeOptions options_;
    std::string first_target_;
    std::string host_;
    std::string target_;
    unsigned redirects_ = 0;
    bool has_tried_own_host_ = false;
};

}  // namespace jetway::http
