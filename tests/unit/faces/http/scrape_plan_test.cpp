#include "faces/http/scrape_plan.h"

#include <doctest/doctest.h>

#include "faces/http/metrics_text.h"

namespace jetway::http {

namespace {

HttpHead head_with(unsigned status, Fields fields) {
    HttpHead head;
    head.status = status;
    head.fields = std::move(fields);
    return head;
}

ScrapePlan plan_for(const std::string& path, ScrapeOptions options = {}) {
    return {"web", *envelope::parse_instance_address("http://127.0.0.1:8080"), path,
            std::move(options)};
}

std::string url_of(const ScrapePlan& plan) {
    return plan.request().host + plan.request().path;
}

}  // namespace

TEST_SUITE("http.scrape") {
    TEST_CASE("redirects are followed within the instance") {
        const Fields rows = {{"/metrics/", "web/metrics/"},
                             {"new?x=a:b#top", "web/app/new?x=a:b"},
                             {"../../up/./", "web/up/"},
                             {"?page=2", "web/app/metrics?page=2"},
                             {"http://web/m", "web/m"},
                             {"HTTP://Web:8080", "Web:8080/"},
                             {"//127.0.0.1:8080/m", "127.0.0.1:8080/m"},
                             {"http://localhost:8080/m", "localhost:8080/m"}};
        for (const auto& row : rows) {
            ScrapePlan plan = plan_for("/app/metrics?a=1");
            CHECK(plan.on_other_status(head_with(307, {{"location", row.first}})));
            CHECK(url_of(plan) == row.second);
        }
    }

    TEST_CASE("a redirect elsewhere is refused, and a loop ends") {
        for (const char* location :
             {"http://other:8080/", "//127.0.0.1:8081/", "http://127.0.0.1/", "https://web/m",
              "http://web:8080@other/", "file:///m", "/metrics"}) {
            ScrapePlan plan = plan_for("/metrics");
            unsigned requests = 1;
            while (plan.on_other_status(head_with(302, {{"location", location}}))) {
                CHECK((url_of(plan) == "web/metrics" || url_of(plan) == "127.0.0.1:8080/metrics"));
                REQUIRE(++requests <= 2 * (ScrapePlan::redirects_max + 1));
            }
        }
    }

    TEST_CASE("a server that refuses the service's name is asked once by its own") {
        ScrapePlan plan = plan_for("/metrics");
        CHECK_FALSE(plan.on_other_status(head_with(500, {})));
        CHECK(plan.on_other_status(head_with(400, {})));
        CHECK(url_of(plan) == "127.0.0.1:8080/metrics");
        CHECK_FALSE(plan.on_other_status(head_with(400, {})));
    }

    TEST_CASE("parameters stay text, and don't replace those of the capability") {
        const ScrapeOptions options{.parameters = {{"module", "other"}, {"c[]", "a&b\r\n"}}};
        CHECK(url_of(plan_for("/m?module=own", options)) == "web/m?module=own&c%5B%5D=a%26b%0D%0A");
    }

    TEST_CASE("the timeout is that of Prometheus, within a bound") {
        const Fields rows = {{"2.050000", "2.050"}, {"30", "30"}, {"1e99", "600"},
                             {"nan", "10"},         {"-1", "10"}, {"soon", "10"}};
        for (const auto& row : rows) {
            const HttpHead request =
                head_with(0, {{"x-prometheus-scrape-timeout-seconds", row.first}});
            CHECK(plan_for("/", scrape_options_of(request)).request().fields.back().second ==
                  row.second);
        }
    }

    TEST_CASE("only the types of metrics and a requested compression are passed on") {
        const auto type_for = [](const std::string& type) {
            return plan_for("/").response(head_with(200, {{"content-type", type}}), "")->type;
        };
        const std::string open_metrics = "application/openmetrics-text; version=1.0.0";
        CHECK(type_for(open_metrics) == open_metrics);
        for (const char* other : {"text/html", "text/plain", "text/plain;version=1,text/html"}) {
            CHECK(type_for(other) == "text/plain; version=0.0.4; charset=utf-8");
        }
        const HttpHead gzip = head_with(200, {{"content-encoding", "gzip"}});
        CHECK_FALSE(plan_for("/").response(gzip, ""));
        CHECK(plan_for("/", {.accepts_gzip = true}).response(gzip, "")->fields ==
              Fields{{"Content-Encoding", "gzip"}});
    }

    TEST_CASE("a label is valid UTF-8") {
        MetricsText page;
        page.begin("m", "gauge", "help");
        page.add({{"name", "ß\xff"}}, 1);
        CHECK(page.text().ends_with("m{name=\"ß\uFFFD\"} 1\n"));
    }
}

}  // namespace jetway::http
