#include "router/links/role_directory.h"

#include <doctest/doctest.h>

namespace jetway::router::testing {

TEST_SUITE("router.role_directory") {
    TEST_CASE("limits end when their certificate is revoked and another machine has the name") {
        const RecordKeys keys;
        Revocations revocations;
        PeerCertificate confined{.names = {"gpu"}, .key = "k", .not_before = 0, .not_after = 200};
        confined.claims.limits.emplace();
        envelope::Catalog plain;
        plain.machine_id = "gpu";
        RoleDirectory roles(keys, revocations);
        roles.on_certificate(confined);
        const auto revoke = [&] {
            revocations.restore({.machine = "gpu", .issued_until = 100});
            roles.review();
        };
        SUBCASE("the revocation comes first") {
            revoke();
            CHECK(roles.limits_of("gpu") != nullptr);
            roles.on_catalog(plain);
        }
        SUBCASE("the catalog comes first") {
            roles.on_catalog(plain);
            CHECK(roles.limits_of("gpu") != nullptr);
            revoke();
        }
        CHECK(roles.limits_of("gpu") == nullptr);
        CHECK(roles.take_ended_limits());
    }

    TEST_CASE("an expired certificate doesn't replace a standby's renewal with the same begin") {
        RecordKeys keys;
        keys.unix_seconds = [] { return 250; };
        const Revocations revocations;
        PeerCertificate expired{.names = {"gpu"}, .key = "k", .not_before = 100, .not_after = 200};
        expired.claims.roles = {"worker"};
        PeerCertificate renewed = expired;
        renewed.not_after = 300;

        RoleDirectory roles(keys, revocations);
        roles.on_certificate(expired);
        CHECK_FALSE(roles.has("gpu", "worker"));
        roles.on_certificate(renewed);
        roles.on_certificate(expired);
        CHECK(roles.has("gpu", "worker"));
    }
}

}  // namespace jetway::router::testing
