// Requests and EventFeed alone, without a Router around them.
#include "router/control/requests.h"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "envelope/json.h"
#include "router/links/traffic.h"
#include "router/services/attachments.h"
#include "router/services/drains.h"
#include "router/services/registrations.h"

namespace jetway::router {

namespace {

using base::Report;
using std::chrono::milliseconds;
using std::chrono::seconds;

const base::Instant first{seconds(100)};

// Records the calls.
class Services final : public ServiceRequests {
public:
    std::vector<std::string> asked;

private:
    Answer respond(const ControlRequest& request) override {
        asked.push_back(request.name);
        return base::Bytes{0xc3};
    }
    base::Result<void> revoke(std::string_view) override { return {}; }
    base::Result<void> upload_document(const ControlRequest&) override { return {}; }
    void refresh() override { asked.emplace_back("refresh"); }
};

struct Desk {
    Desk() { options.machine = "a"; }

    Answer ask(const std::string& name, std::map<std::string, std::string, std::less<>> texts = {},
               const Arrival& who = {.peer_address = "", .in_process = true}) {
        return requests.ask({.name = name, .texts = std::move(texts)}, who, first);
    }

    Options options;
    gossip::Gossip gossip{options.gossip, "a", 1};
    ConnectionTable connections;
    NeighbourTable neighbours;
    DialSchedule links{options.links};
    Attachments attachments;
    Registrations registrations;
    Drains drains;
    RouteTable table{"a"};
    Availability availability{options, table};
    Paths paths{neighbours, table, gossip};
    Forwarding forwarding{
        {options, connections, neighbours, table, paths, calls, availability, attachments}, {}};
    Calls calls{options, connections, forwarding.destinations, forwarding.counters,
                forwarding.outlet};
    History history{100, first};
    Traffic traffic;
    EventFeed feed;
    jetway::services::LocalServices local_services;
    Farm farm{{options, connections, forwarding.destinations, availability, local_services,
               forwarding.counters, calls, forwarding.outlet, feed.reports()},
              first};
    Revocations revocations;
    Services services;
    ConnectionLimits limits{options, connections, feed.reports(), {}};
    Requests requests{{options,
                       gossip,
                       connections,
                       limits,
                       neighbours,
                       links,
                       attachments,
                       registrations,
                       drains,
                       paths,
                       forwarding,
                       calls,
                       farm,
                       history,
                       feed.log(),
                       traffic,
                       revocations,
                       services,
                       [] { return ProcessFigures{}; },
                       first},
                      forwarding};
};

}  // namespace

TEST_SUITE("router.requests") {
    TEST_CASE("a request is answered by its row's function, from routes that are up to date") {
        Desk desk;
        const Answer answer = desk.ask("neighbours");
        REQUIRE(answer);
        CHECK(envelope::to_json(*answer)->value("schema", "") == "jetway.neighbours/1");
        CHECK(desk.services.asked == std::vector<std::string>{"refresh"});
    }

    TEST_CASE("requests that change services go to whoever keeps them") {
        Desk desk;
        for (const char* name : {"drain", "undrain", "register", "deregister", "health"}) {
            CHECK(desk.ask(name, {{"service", "web"}}));
        }
        CHECK(desk.services.asked ==
              std::vector<std::string>{"drain", "undrain", "register", "deregister", "health"});
    }

    TEST_CASE("who may not change the router can still ask what only reads") {
        Desk desk;
        const Arrival stranger{.peer_address = "", .user = SystemUser{.uid = 1000}};
        CHECK(desk.ask("drain", {{"service", "web"}}, stranger).error().code == "forbidden");
        CHECK(desk.services.asked.empty());
        CHECK(desk.ask("drain", {}, stranger));
        CHECK(desk.ask("neighbours", {}, stranger));
    }

    TEST_CASE("an unknown request is refused with a hint, and so is one that others answer") {
        Desk desk;
        CHECK(desk.ask("neighbors").error().detail ==
              "there is no request `neighbors`: did you mean `neighbours`?");
        CHECK(desk.ask("quality").error().detail.find("this router answers status, routes,") !=
              std::string::npos);
        CHECK(desk.ask("ping").error().code == "bad-envelope");
    }
}

TEST_SUITE("router.event_feed") {
    TEST_CASE("reports become events once, and are handed out once") {
        EventFeed feed;
        feed.reports().push_back({Report::Level::info, "one", {}});
        feed.collect(first);
        feed.collect(first);
        feed.reports().push_back({Report::Level::info, "two", {}});
        feed.collect(first);
        CHECK(feed.log().newest() == 2);
        CHECK(feed.take_reports().size() == 2);
        CHECK(feed.take_reports().empty());
        feed.reports().push_back({Report::Level::info, "three", {}});
        feed.collect(first);
        CHECK(feed.log().newest() == 3);
    }

    TEST_CASE("a hold is reported once it has lasted a second, and when it is over") {
        EventFeed feed;
        CHECK_FALSE(feed.wants_holds(false, first));
        REQUIRE(feed.wants_holds(true, first));
        feed.report_holds({{"web@a", first}}, first);
        CHECK(feed.reports().empty());
        CHECK(feed.next_deadline() == first + seconds(1));
        feed.report_holds({{"web@a", first}}, first + seconds(1));
        feed.report_holds({{"web@a", first}}, first + seconds(2));
        feed.report_holds({}, first + seconds(3));
        const std::vector<Report> reports = feed.take_reports();
        REQUIRE(reports.size() == 2);
        CHECK(reports[0].event == "held");
        CHECK(reports[1].event == "hold over");
        CHECK(reports[1].fields[1].second == "3000");
        CHECK(feed.next_deadline() == base::never);
    }

    TEST_CASE("a follower waits until something happens, or until its time is over") {
        bool happened = false;
        const Followers::Follower follower{.peer = "user 0",
                                           .source = "client-1@a",
                                           .answer_to = "client-1@a",
                                           .id = {1},
                                           .has_happened = [&happened] { return happened; },
                                           .answer = [] { return base::Bytes(); },
                                           .until = first + seconds(5)};
        Followers followers;
        REQUIRE(followers.add(follower));
        CHECK(followers.next_deadline() == first + seconds(5));
        CHECK(followers.take_answerable(first + milliseconds(4'999)).empty());
        CHECK(followers.take_answerable(first + seconds(5)).size() == 1);
        REQUIRE(followers.add(follower));
        happened = true;
        CHECK(followers.take_answerable(first).size() == 1);
        CHECK_FALSE(followers.add(follower));  // it has happened already
        happened = false;
        for (const std::string peer : {"user 1", "user 2"}) {
            Followers::Follower one = follower;
            one.peer = peer;
            std::size_t waiting = 0;
            while (followers.add(one)) {
                ++waiting;
            }
            CHECK(waiting == 64);
        }
    }
}

}  // namespace jetway::router
