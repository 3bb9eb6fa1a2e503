#include "router/connections/client_admission.h"

#include <doctest/doctest.h>

namespace jetway::router::admission_tests {

using Kind = LocalAccounts::Kind;

Options with_listener(Kind kind, TerminalRules rules = {}) {
    Options options;
    options.locals = {{"apps", std::move(rules)}};
    options.accounts = {.kind = kind, .users = {0, 1000}, .group = 77};
    return options;
}

Arrival from(const std::string& address, std::optional<SystemUser> user = {}) {
    return {.peer_address = address, .listener = "apps", .tcp_user = std::move(user)};
}

std::string verdict(const Options& options, const Arrival& who) {
    const base::Result<ClientRules> rules = admit_client(options, who);
    return !rules ? "refused" : *rules && why_not_attach(**rules, "login") ? "calls" : "offers";
}

TEST_SUITE("router.client_admission") {
    TEST_CASE("an account that is unknown or untrusted may at most call") {
        for (const auto& [kind, expected] :
             {std::pair(Kind::system, "calls"), std::pair(Kind::personal, "refused")}) {
            const Options options = with_listener(kind);
            CHECK(verdict(options, from("127.0.0.1:1")) == expected);
            CHECK(verdict(options, from("10.0.0.1:1", SystemUser{33, 33})) == expected);
            CHECK(verdict(options, from("127.0.0.1:1", SystemUser{1000, 1})) == "offers");
            CHECK(verdict(options, from("127.0.0.1:1", SystemUser{33, 33, {77}})) == "offers");
            CHECK(verdict(options, from("10.0.0.9:1")) == "refused");
        }
    }

    TEST_CASE("a listener for other machines still judges the accounts of this one") {
        TerminalRules rules;
        rules.open = TerminalRules::Open::to_other_machines;
        const Options options = with_listener(Kind::personal, rules);
        CHECK(verdict(options, from("10.0.0.9:1")) == "offers");
        CHECK(verdict(options, from("10.0.0.1:1", SystemUser{33, 33})) == "refused");
        CHECK(verdict(options, from("[::1]:1")) == "refused");
    }

    TEST_CASE("a client is refused once its listener is gone, or demands TLS") {
        Arrival owner = from("127.0.0.1:1", SystemUser{1000, 1});
        TerminalRules rules;
        rules.needs_tls = true;
        CHECK(verdict(with_listener(Kind::system, rules), owner) == "refused");
        owner.listener = "former";
        CHECK(verdict(with_listener(Kind::system), owner) == "refused");
    }
}

}  // namespace jetway::router::admission_tests
