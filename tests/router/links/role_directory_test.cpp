#include "router/links/role_directory.h"

#include <doctest/doctest.h>

namespace jetway::router::testing {

TEST_SUITE("router.role_directory") {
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
