// Files with which every router starts, although something in them can't work.
#include "config/warnings.h"

#include "tests/unit/config/valid.h"

namespace jetway::config {

namespace {

// The only warning, as `jetway check` prints it; empty if there is none.
std::string warning(const std::string& text) {
    CAPTURE(text);
    const std::vector<Problem> warnings = testing::valid(text).warnings;
    CHECK(warnings.size() <= 1);
    return warnings.empty() ? "" : format(warnings.front(), "d.yml");
}

// Machine a connects to b at this address, and b has these keys.
std::string link(const std::string& address, const std::string& b) {
    return "machines:\n  a:\n    terminals: [{name: to-b, type: network, address: '" + address +
           "'}]\n  b: {" + b + "}\n";
}

}  // namespace

TEST_SUITE("config.warnings") {
    TEST_CASE("a machine with an entry of its own loses the keys of `*`") {
        const std::string joined =
            "machine: hub\nseeds: ['hub:9001']\nmachines:\n  '*': {listen: '0.0.0.0:9001'";
        CHECK(
            warning(joined + "}\n  hub: {services: [web]}\n") ==
            "d.yml:5:3: `hub` has an entry of its own, so it doesn't get the `listen` of `\"*\"`, "
            "and no machine can dial it: add `listen: \"0.0.0.0:9001\"` here, or `listen: []` "
            "if it shall only dial others");
        CHECK(warning(joined + "}\n  hub: {listen: []}\n").empty());
        CHECK(warning(joined + ", hop_limit: 9}\n  hub: {listen: []}\n").find("get `hop_limit`") !=
              std::string::npos);
        CHECK(warning(joined + ", hop_limit: 9}\n  other: {listen: []}\n").empty());
    }

    TEST_CASE("two listeners of a machine have the same port") {
        const std::string start = "machines:\n  '*': {listen: '0.0.0.0:9001', forwards: [{to: db, ";
        CHECK(warning(start + "listen: 9001}]}\n").find("can't listen at both") !=
              std::string::npos);
        CHECK(warning(start + "listen: 9002}]}\n").empty());
        CHECK_FALSE(warning("machines: {'*': {listen: '[::]:1', forwards: [{to: db, listen: 1}]}}")
                        .empty());
        CHECK(warning("machines: {'*': {listen: ['0.0.0.0:1', '[::]:1']}}").empty());
    }

    TEST_CASE("a link leads to a port where the neighbour doesn't listen") {
        CHECK(warning(link("10.0.0.2:9001", "listen: '0.0.0.0:9002'")) ==
              "d.yml:3:54: `a` connects to `b` at `10.0.0.2:9001`, but `b` listens only at "
              "`0.0.0.0:9002`: change one of them, unless port 9001 is forwarded");
        CHECK(warning(link("10.0.0.2:9001", "listen: []")).find("`b` listens nowhere") !=
              std::string::npos);
        CHECK(warning(link("10.0.0.2:9001", "listen: '0.0.0.0:9001'")).empty());
        CHECK(warning(link("10.0.0.2:9001", "")).empty());
        CHECK(warning(link("127.0.0.1:7001", "listen: '0.0.0.0:9001'")).empty());  // a tunnel
    }

    TEST_CASE("a reverse proxy is no mistake, but a listener that it leaves open is") {
        const std::string certificates = "security: {certificates: certs}\n";
        CHECK(
            warning(certificates + link("wss://www.example:443/m", "listen: 'ws://127.0.0.1:1/m'"))
                .empty());
        CHECK(warning(certificates + link("ws://127.0.0.1:1/m", "listen: 'ws://127.0.0.1:1/m'"))
                  .find("without a certificate") != std::string::npos);
    }

    TEST_CASE("a machine listens at a port where no other connects") {
        CHECK(warning(link("10.0.0.2:9001", "listen: ['10.0.0.2:9001', '10.0.0.2:9002']"))
                  .starts_with("d.yml:4:33: `b` listens at `10.0.0.2:9002`, but no machine of this "
                               "file connects there"));
    }

    TEST_CASE("no links lead to a machine") {
        CHECK(warning("machines:\n  a: {}\n  b: {}\n") ==
              "d.yml:3:3: `b` can't reach `a`: no links lead there. Add a terminal with `type: "
              "network`");
        CHECK(warning("machines: {a: {}}\n").empty());
    }

    TEST_CASE("machines that find each other need no links in the file") {
        CHECK(warning("seeds: ['10.0.0.1:9001']\n"
                      "machines: {a: {listen: '10.0.0.1:9001'}, b: {listen: '10.0.0.2:9001'}}\n")
                  .empty());
    }
}

}  // namespace jetway::config
