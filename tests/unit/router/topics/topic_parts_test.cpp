// The parts of topics that decide alone. tests/unit/sim/topics_test.cpp has whole meshes.
#include <doctest/doctest.h>

#include "router/topics/filter.h"
#include "router/topics/filter_tree.h"
#include "router/topics/publisher_numbers.h"
#include "router/topics/rounds.h"
#include "router/topics/store.h"
#include "router/topics/turns.h"

namespace jetway::router::topics::part_tests {

using std::chrono::milliseconds;
using std::chrono::seconds;

struct Source {
    MessagePtr message(std::string_view topic, std::size_t bytes, std::uint64_t publisher = 1) {
        return base::make_local<Message>(memory, origin,
                                         Stamp{.serial = ++serial, .publisher = publisher}, topic,
                                         base::Bytes(bytes));
    }

    Memory memory;
    base::LocalPtr<const Origin> origin = base::make_local<Origin>(Origin{"a", 1, "a"});
    std::uint64_t serial = 0;
};

// Fills a round, and returns its number of values.
std::size_t fill(Rounds& rounds, std::size_t bytes, base::Instant now) {
    std::size_t count = 0;
    do {
        rounds.on_sent(bytes, now);
        ++count;
    } while (rounds.has_room(bytes));
    return count;
}

TEST_SUITE("router.topics") {
    TEST_CASE("a filter has whole parts as wildcards, and none in its name") {
        CHECK(matches("t/*", "t/a"));
        CHECK_FALSE(matches("t/*", "t"));
        CHECK_FALSE(matches("t/*", "t/a/b"));
        CHECK(matches("t/*/b", "t/a/b"));
        CHECK(matches("t/**", "t"));
        CHECK(matches("t/**", "t/a/b"));
        CHECK_FALSE(matches("t/**", "tt/a"));
        CHECK_FALSE(matches("t/#", "t/a"));
        CHECK(matches("t/#", "t/#"));
        for (const char* text : {"", "*", "**/a", "t/", "t//a", "t/a*", "t/**/a"}) {
            CAPTURE(text);
            CHECK_FALSE(is_filter(text));
        }
        CHECK_FALSE(is_topic("t/*"));
    }

    TEST_CASE("the tree offers every matching filter, and no short one that doesn't match") {
        const std::vector<std::string> filters = {"t",     "t/**",   "t/a",
                                                  "t/*",   "t/a/**", "t/*/b",
                                                  "t/*/c", "t/a/b",  "t/1/2/3/4/5/6/7/8/9/*"};
        FilterTree<std::string> tree;
        for (const std::string& filter : filters) {
            tree.at(filter).push_back(filter);
        }
        for (const char* topic : {"t", "t/a", "t/x", "t/a/b", "t/x/c", "t/1/2/3/4/5/6/7/8/9/10"}) {
            std::multiset<std::string> offered;
            tree.for_each_candidate(topic, [&](const std::string& one) { offered.insert(one); });
            for (const std::string& filter : filters) {
                CHECK(offered.count(filter) == (matches(filter, topic) ? 1 : 0));
            }
        }
        for (const std::string& filter : filters) {
            tree.erase(filter, filter);
        }
        CHECK(tree.empty());
    }

    TEST_CASE("only the heavy topic or publisher gives messages up, the oldest first") {
        for (const std::uint64_t light_publisher : {1U, 2U}) {
            Source source;
            std::vector<MessagePtr> all;
            Shares shares;
            for (int i = 0; i < 10; ++i) {
                all.push_back(source.message("robot/battery", 10, light_publisher));
                all.push_back(source.message("robot/camera", 10'000));
            }
            for (const MessagePtr& one : all) {
                shares.add(*one, one->size());
            }
            shares.limit_to(45'000);
            std::string kept;
            for (const MessagePtr& one : all) {
                kept += shares.gives_up(*one, one->size()) ? '-' : one->topic()[6];
            }
            CHECK(kept == "b-b-b-b-b-b-bcbcbcbc");
        }
    }

    TEST_CASE("a watched value outlasts newer values that nobody watches") {
        Source source;
        Values values;
        const MessagePtr watched = source.message("t/live", 1'000);
        values.set(nullptr, watched, {});
        for (int i = 0; i < 200; ++i) {
            const MessagePtr past = source.message("t/" + std::to_string(i), 1'000);
            past->is_watched = false;
            values.set(nullptr, past, {});
        }
        REQUIRE(source.memory.has_too_many_values(100'000));
        source.memory.evict(100'000);
        CHECK(source.memory.used() <= 75'000);
        CHECK_FALSE(watched->is_evicted());
        CHECK_FALSE(values.find("t/199")->message->is_evicted());
    }

    TEST_CASE("a log says up to which serial it has lost messages") {
        Source source;
        Log log;
        for (int i = 0; i < 10; ++i) {
            log.add({source.message("t", 935), 0, base::Instant(seconds(i))}, 5'000);
        }
        CHECK(log.entries().size() == 5);
        CHECK(log.lost_serial == 5);
        log.trim(5'000, base::Instant(seconds(8)) + Log::age_max);
        CHECK(log.lost_serial == 8);
    }

    TEST_CASE("readers of a congested feed get equal bytes, and each keeps its order") {
        Source source;
        std::list<QueueEntry> entries;
        for (const auto& [reader, bytes] : {std::pair{1U, 10'000U}, std::pair{2U, 1'000U}}) {
            for (int i = 0; i < 20; ++i) {
                const MessagePtr message = source.message("t", bytes - 65);
                entries.push_back({message, reader, 0, {}, message->size()});
            }
        }
        Turns turns(entries);
        std::string order;
        std::map<ReaderId, std::uint64_t> serials;
        while (order.size() < 23) {
            turns.choose(0);
            const QueueEntry& next = entries.front();
            order += std::to_string(next.reader);
            CHECK(std::exchange(serials[next.reader], next.message->stamp.serial) <
                  next.message->stamp.serial);
            REQUIRE(turns.on_removed(entries.begin()));
            entries.pop_front();
        }
        CHECK(order == "12222222222122222222221");
    }

    TEST_CASE("rounds grow for a distant and quick program, and only for small values") {
        const auto third_round = [](base::Duration round_trip, base::Duration work_per_value,
                                    std::size_t bytes) {
            Rounds rounds;
            base::Instant now{};
            std::size_t count = 0;
            for (int i = 0; i < 3; ++i) {
                rounds.begin(round_trip, now);
                count = fill(rounds, bytes, now);
                now += round_trip + work_per_value * static_cast<int>(count);
            }
            return count;
        };
        CHECK(third_round(milliseconds(40), std::chrono::microseconds(10), 100) > 10'000);
        CHECK(third_round(milliseconds(40), seconds(1), 100) == 1);
        CHECK(third_round(milliseconds(40), {}, 100'000) == 1);
        CHECK(third_round({}, {}, 100) == 1);
    }

    TEST_CASE("a publisher's session outlasts its connection and a hand-over, but not for ever") {
        const PublisherSessions::Key key{"user", "one"};
        const base::Instant start{};
        PublisherSessions sessions;
        sessions.open(key)->taken = 7;
        sessions.close(key, start);
        CHECK(sessions.open({"another user", "one"})->taken == 0);
        Handover handover;
        sessions.save(handover);
        PublisherSessions next;
        next.restore(handover, start);
        CHECK(next.open(key)->taken == 7);

        sessions.close({}, start + PublisherSessions::kept_for);
        next.close({}, start + PublisherSessions::kept_for);
        CHECK_FALSE(sessions.has(key));
        CHECK(next.has(key));  // it is open again
    }

    TEST_CASE("a publisher's next connection repeats no message, and a gap is a loss") {
        const auto session = std::make_shared<PublisherSessions::Session>();
        session->taken = 2;
        PublisherNumbers numbers(session, true);
        CHECK_FALSE(numbers.go_on_from(2, true, false, false));
        CHECK_FALSE(numbers.take(10));
        CHECK(numbers.take(10));
        CHECK(numbers.take_confirmation().value_or(0) == 3);
        CHECK_FALSE(numbers.take_confirmation().has_value());
        CHECK(numbers.go_on_from(5, false, false, false));
        CHECK(session->taken == 4);
    }
}

}  // namespace jetway::router::topics::part_tests
