#include "router/links/expiry_countdown.h"

#include <doctest/doctest.h>

namespace jetway::router {

namespace {

envelope::Revocation expiring(const std::string& machine, envelope::Expiry expiry) {
    envelope::Revocation revocation{
        .machine = machine, .issued_until = 5, .keys = {envelope::expiry_key(expiry)}};
    revocation.statement = envelope::revocation_statement(revocation);
    return revocation;
}

}  // namespace

TEST_SUITE("router.expiry_countdown") {
    TEST_CASE("an expiry travels as a key, and a malformed one means never") {
        auto read = envelope::read_revocation(envelope::pack_revocation(expiring("a", {900, 70})));
        REQUIRE(read);
        CHECK(envelope::expiry_of(*read) == envelope::Expiry{900, 70});
        read->keys.back().back() = 'f';
        CHECK(!envelope::has_expired(*read, INT64_MAX));
    }

    TEST_CASE("a revocation outlasts the known certificates, an unknown renewal, and the token") {
        const PeerCertificate known{
            .not_before = 1'000, .not_after = 2'000, .claims = {.token = "t"}};
        CHECK(choose_expiry({.known = {known}, .lifetime = 10}, 1'500)->at > 2'000);
        CHECK(choose_expiry({.known = {known}, .lifetime = 10}, 90'000)->after > 1'000);
        CHECK(choose_expiry({.known = {known}, .lifetime = 5'000}, 1'500)->at > 6'500);
        CHECK(choose_expiry({.lifetime = 10, .kept_until = 9'000}, 1'500)->at >= 9'000);
    }

    TEST_CASE("a revocation never expires if a clock or a certificate's history is in doubt") {
        PeerCertificate known{.not_before = 1'000, .not_after = 2'000};
        CHECK(!choose_expiry({.known = {known}, .lifetime = 10}, 1'500));
        known.claims.token = "t";
        CHECK(!choose_expiry({.known = {known}, .lifetime = 10}, 900));
        CHECK(!choose_expiry({.lifetime = 10, .horizon = 1'501}, 1'500));
        CHECK(!choose_expiry({.known = {known}}, 1'500));
    }

    TEST_CASE("a horizon waits for the clock, and for the age of every revocation below it") {
        Revocations list;
        list.restore(expiring("slow", {100, 90}));
        list.restore(expiring("fast", {200, 10}));
        ExpiryCountdown countdown;
        const base::Instant start{};
        CHECK(!countdown.review(list, 999, start));
        CHECK(!countdown.review(list, 999, start + std::chrono::hours(9)));  // it counts as 60 s
        countdown = ExpiryCountdown(countdown.ages());
        CHECK(!countdown.review(list, 999, start));
        const base::Instant due = countdown.next_review();
        CHECK(due == start + std::chrono::seconds(30));
        CHECK(!countdown.review(list, 99, due));
        CHECK(countdown.review(list, 199, due) == 100);
        CHECK(countdown.review(list, 200, due) == 200);
    }

    TEST_CASE("a horizon drops what has expired and its predecessor, and neither comes back") {
        Revocations list;
        Revocations rest;
        for (const auto& one : {expiring("Later", {201, 1}), envelope::make_horizon(200),
                                envelope::Revocation{.machine = "old", .statement = {1}}}) {
            list.restore(one);
            rest.restore(one);
        }
        list.restore(expiring("gone", {200, 1}));
        list.restore(envelope::make_horizon(100));
        list.expire(199);
        CHECK(list.count() == 3);
        list.expire(9'999);
        CHECK(list.digest() == rest.digest());
        CHECK(list.revoked_until("LATER") == 5);
        CHECK(!list.revoked_until("gone"));
        CHECK(!list.is_news(expiring("gone", {200, 1})));
        CHECK(!list.is_news(envelope::make_horizon(100)));

        list.expire(0);  // the clock is set back
        CHECK(list.may_be_forgotten({.not_after = 150}, {.not_before = 160}));
        CHECK(!list.may_be_forgotten({.not_after = 250}, {.not_before = 300}));
    }
}

}  // namespace jetway::router
