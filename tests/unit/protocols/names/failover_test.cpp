#include "protocols/names/failover.h"

#include <doctest/doctest.h>

#include "tests/unit/protocols/names/ask.h"

namespace jetway::names::testing {

TEST_SUITE("names.failover") {
    TEST_CASE("a silent server has a short head start until it replies or the penalty ends") {
        const base::Instant now(std::chrono::hours(1));
        UpstreamHealth health;
        health.on_silence(now);
        CHECK(health.head_start(now) == UpstreamHealth::short_head_start);
        health.on_silence(now + UpstreamHealth::penalty_time / 2);
        CHECK(health.head_start(now + UpstreamHealth::penalty_time) ==
              UpstreamHealth::full_head_start);
        health.on_reply();
        CHECK(health.head_start(now) == UpstreamHealth::full_head_start);
    }

    TEST_CASE("only a reply with the ID and the whole question counts") {
        const Query query = *read_query(question("a.example", Type::a));
        base::Bytes reply = write_answer(query, {.code = Code::unknown_name}, 512, true);
        CHECK(read_reply(reply, query)->code == Code::unknown_name);
        CHECK(read_reply(reply, *read_query(question("A.Example", Type::a))));
        CHECK_FALSE(read_reply(reply, *read_query(question("b.example", Type::a))));
        CHECK_FALSE(read_reply(reply, *read_query(question("a.example", Type::aaaa))));
        CHECK_FALSE(read_reply(question("a.example", Type::a), query));
        for (std::size_t size = 0; size < reply.size(); ++size) {
            CHECK_FALSE(read_reply(base::ByteView(reply).first(size), query));
        }
        ++reply[0];
        CHECK_FALSE(read_reply(reply, query));
    }
}

}  // namespace jetway::names::testing
