#include "runtime/transport/admission.h"

#include <doctest/doctest.h>

namespace jetway::transport {

TEST_SUITE("transport.admission") {
    TEST_CASE("the number of handshakes is limited, in all and for each address") {
        Admission admission({.at_once = 5, .per_address = 2, .timeout = std::chrono::seconds(1)});
        CHECK_FALSE(admission.admit("10.0.0.1"));
        CHECK_FALSE(admission.admit("10.0.0.1"));
        CHECK(admission.admit("10.0.0.1") == "handshakes-per-address");
        CHECK_FALSE(admission.admit("10.0.0.2"));
        CHECK_FALSE(admission.admit(""));  // a Unix socket has no address: only the total counts
        CHECK_FALSE(admission.admit(""));
        CHECK(admission.admit("") == "handshakes");
        CHECK(admission.admit("10.0.0.3") == "handshakes");
        CHECK(admission.unfinished() == 5);
        admission.release("10.0.0.1");
        CHECK_FALSE(admission.admit("10.0.0.1"));
        admission.release("");
        CHECK_FALSE(admission.admit("10.0.0.3"));
    }

    TEST_CASE("new limits apply to new connections") {
        Admission admission({.at_once = 3, .per_address = 3, .timeout = std::chrono::seconds(1)});
        for (int i = 0; i < 3; ++i) {
            CHECK_FALSE(admission.admit("a"));
        }
        admission.set_limits({.at_once = 1, .per_address = 1, .timeout = std::chrono::seconds(1)});
        CHECK(admission.unfinished() == 3);
        CHECK(admission.admit("b") == "handshakes");
        for (int i = 0; i < 3; ++i) {
            admission.release("a");
        }
        CHECK_FALSE(admission.admit("a"));
    }

    TEST_CASE("refusals are counted by reason, and the number of reasons is limited") {
        Admission admission;
        admission.count_accepted();
        for (int i = 0; i < 200; ++i) {
            admission.count_refused("reason-" + std::to_string(i));
            admission.count_refused("timeout");
        }
        CHECK(admission.counters().accepted == 1);
        CHECK(admission.counters().refused.at("timeout") == 200);
        CHECK(admission.counters().refused.size() <= 65);
        std::uint64_t all = 0;
        for (const auto& [why, count] : admission.counters().refused) {
            all += count;
        }
        CHECK(all == 400);
    }
}

}  // namespace jetway::transport
