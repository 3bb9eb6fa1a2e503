#include <doctest/doctest.h>

#include "envelope/digest.h"
#include "protocols/enrollment/invitation.h"
#include "protocols/enrollment/message.h"
#include "protocols/enrollment/throttle.h"
#include "protocols/enrollment/token.h"
#include "protocols/enrollment/validity.h"

namespace jetway::enrollment {

namespace {

Token sample_token() {
    return {.addresses = {*base::parse_address("tls://hub.example:9001"),
                          *base::parse_address("wss://[2001:db8::1]:443/mesh")},
            .issuer = "hub",
            .ca_hash = envelope::sha256_hex({}),
            .secret = base::Bytes(16, 0xfb)};
}

}  // namespace

TEST_SUITE("enrollment") {
    TEST_CASE("a token comes back as it was, also from a pasted line that was wrapped") {
        const std::string text = token_text(sample_token());
        CHECK(text.find_first_not_of(
                  "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_") ==
              std::string::npos);
        CHECK(*parse_token(text) == sample_token());
        CHECK(*parse_token("sudo jetway join " + text.substr(0, 60) + "\r\n  " + text.substr(60) +
                           "\n") == sample_token());
    }

    TEST_CASE("a typo or a missing end is noticed before anything is dialled") {
        const std::string text = token_text(sample_token());
        for (std::size_t at = 0; at + 1 < text.size(); ++at) {
            std::string typo = text;
            typo[at] = typo[at] == 'x' ? 'y' : 'x';
            CHECK_FALSE(parse_token(typo));
            CHECK_FALSE(parse_token(text.substr(0, at)));
        }
    }

    TEST_CASE("a token can't send its secret to an address without TLS") {
        Token token = sample_token();
        token.addresses = {*base::parse_address("hub.example:9001")};
        CHECK_FALSE(parse_token(token_text(token)));
    }

    TEST_CASE("an invitation admits its name, or a name of its pattern, until it is over") {
        const Invitation one{"laptop", 100, 1};
        const Invitation fleet{"*", 100, 2};
        CHECK(*parse_invitation(invitation_text(one)) == one);
        CHECK(*admit(one, "", "other", 99) == "laptop");
        CHECK(*admit(fleet, "", "edge-1", 99) == "edge-1");
        CHECK(*admit(fleet, "edge-2", "edge-1", 99) == "edge-2");
        CHECK_FALSE(admit(one, "hub", "laptop", 99));
        CHECK_FALSE(admit(one, "", "laptop", 100));
        CHECK_FALSE(admit({"laptop", 100, 0}, "", "laptop", 99));
        for (const char* name : {"../ca", "CA", "a/b", "*", ""}) {
            CHECK_FALSE(admit(fleet, name, name, 99));
        }
    }

    TEST_CASE("a message comes back as it was") {
        const Message message{"join", "00ff", "laptop", "host", "csr", "ca", "certificate"};
        base::Bytes bytes = pack_message(message);
        CHECK(*read_message(bytes) == message);
        bytes.pop_back();
        CHECK_FALSE(read_message(bytes));
    }

    TEST_CASE("failures shut out one address for a minute") {
        Throttle throttle;
        const base::Instant now{std::chrono::hours(1)};
        for (std::size_t i = 0; i < Throttle::failures_max; ++i) {
            CHECK(throttle.allows("10.0.0.1", now));
            throttle.note_failure("10.0.0.1", now);
        }
        CHECK_FALSE(throttle.allows("10.0.0.1", now + std::chrono::seconds(59)));
        CHECK(throttle.allows("10.0.0.2", now));
        CHECK(throttle.allows("10.0.0.1", now + Throttle::window));
    }

    TEST_CASE("a new certificate is valid at once, and isn't due at once") {
        for (const int seconds : {3, 4, 10, 60, 3'600, 365 * 86'400}) {
            const Validity validity = new_validity(1'000'000, std::chrono::seconds(seconds));
            CHECK(validity.from < 1'000'000);
            CHECK(validity.renew_at() > 1'000'000);
            CHECK(validity.renew_at() < validity.overdue_at());
            CHECK(validity.overdue_at() < validity.until);
        }
        CHECK(after_revocations({{.machine = "Laptop", .issued_until = 50}}, "laptop", 40) == 51);
        CHECK(after_revocations({{.machine = "other", .issued_until = 50}}, "laptop", 40) == 40);
    }

    TEST_CASE("text around a token is ignored, but not a second token or a longer word") {
        for (Token token = sample_token(); token.issuer.size() < 12; token.issuer += 'x') {
            const std::string text = token_text(token);
            for (const char* after :
                 {"\"", "'\n", " # gpu", "\nREGION=eu\n", "==", ".", " -- work"}) {
                const auto read = parse_token("TOKEN='" + text + after);
                CHECK((read && *read == token));
            }
            CHECK_FALSE(parse_token(text + "x"));
            CHECK(parse_token((text + "\n").append(token_text(sample_token()))).has_value() ==
                  (token == sample_token()));
            CHECK(without_tokens("no `" + text + "`") == "no `jetway1-…`");
        }
    }
}

}  // namespace jetway::enrollment
